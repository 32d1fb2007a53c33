export const monitoring = `
MONITORING

  hearsay status     a summary of health, and what to do
  hearsay doctor     every check, and what to do about each; exit code 1 when
                     something needs attention
  hearsay members    who is in the fleet, and who is missing
  hearsay top        live: peers, missing changes, traffic, repairs
  hearsay web        the web UI: the fleet, the last hour and the map
  hearsay converged  is everything that was written on every daemon?
  hearsay metrics    metrics for Prometheus ("hearsay help metrics")

PROBES

  ready to serve    hearsay ready, or /readyz on the metrics port
  alive             hearsay status > /dev/null, or /healthz
  well              hearsay doctor --json

PROMETHEUS

With the setting metrics.listen, such as 0.0.0.0:9464, the daemon opens a port
with /metrics, /healthz and /readyz. It shows no keys, and accepts no writes.
Without a port, there are two ways to collect GET /v1/metrics from the socket:

  - node_exporter's textfile collector, from a timer:
      cd /var/lib/node_exporter
      hearsay metrics > hearsay.prom.tmp &&
        mv hearsay.prom.tmp hearsay.prom || rm -f hearsay.prom
    (Without the rm the last file of a dead daemon is served forever.)
  - a proxy beside the daemon that reaches only this path. nginx:
      location = /metrics {
        proxy_pass http://unix:/run/hearsay/hearsay.sock:/v1/metrics;
      }

config/alerts.yaml has starter alerts, also for a daemon that is missing and for
metrics that are stale.

SYSTEMD

With config/hearsayd.service, "systemctl start" returns when the daemon answers
on its socket. The watchdog restarts a daemon that hangs, or that cannot write
its store. Logs are JSON lines:
  journalctl -u hearsayd -o cat

STALLS

If the event loop stalls for a second or more, the log says EVENT_LOOP_STALLED
and the cause: it was busy, or it got no CPU time (an overloaded, paused or
swapping machine). It does not blame its peers for late answers then.

SEE ALSO
  hearsay help members, top, doctor, status, metrics, containers
`
