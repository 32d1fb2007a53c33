export const monitoring = `
SEEING HOW A DAEMON IS

  hearsay status     is all well? if not, what to do
  hearsay doctor     every check, and what to do about each; exit code 1 when
                     something needs you
  hearsay members    who is in the fleet, and who is missing
  hearsay top        live: peers, missing changes, traffic, repairs
  hearsay web        the fleet, the last hour and the map on a page
  hearsay converged  is everything that was written on every daemon?
  hearsay metrics    numbers for Prometheus ("hearsay help metrics")

FOR PROBES

  ready to serve    hearsay ready, or /readyz on the metrics port
  alive             hearsay status > /dev/null, or /healthz
  well              hearsay doctor --json

FOR PROMETHEUS

With the setting metrics.listen, such as 0.0.0.0:9464, the daemon opens a port
with /metrics, /healthz and /readyz. It shows no keys, and accepts no writes.
Without a port, there are two ways to collect GET /v1/metrics from the socket:

  - node_exporter's textfile collector, from a timer:
      cd /var/lib/node_exporter
      hearsay metrics > hearsay.prom.tmp &&
        mv hearsay.prom.tmp hearsay.prom || rm -f hearsay.prom
    (Without the rm the last file of a dead daemon is served for ever.)
  - a proxy beside the daemon that reaches only this path. nginx:
      location = /metrics {
        proxy_pass http://unix:/run/hearsay/hearsay.sock:/v1/metrics;
      }

config/alerts.yaml has alerts to begin with, also for a daemon that is missing
and for metrics that are no longer renewed.

UNDER SYSTEMD

With config/hearsayd.service, "systemctl start" returns when the daemon answers
on its socket. The watchdog restarts a daemon that hangs, or that cannot write
its store. Logs are JSON lines:
  journalctl -u hearsayd -o cat

IN CONTAINERS

config/ has a Containerfile, a compose file and Kubernetes manifests with these
probes. docs/deploy.md explains them.

WHEN A DAEMON STANDS STILL

If a daemon does nothing for a second or more, its log says EVENT_LOOP_STALLED
and the cause: it was busy, or it was not given the processor (an overloaded,
paused or swapping machine). It does not blame its peers for late answers then.

SEE ALSO
  hearsay help members, top, doctor, status, metrics
`
