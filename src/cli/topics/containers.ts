export const containers = `
DOCKER AND KUBERNETES

The directory config/ of the package has:

  Containerfile                 the image, for Docker and podman
  compose.yaml                  a fleet for Docker Compose
  kubernetes/statefulset.yaml   a fleet behind one DNS name
  kubernetes/sidecar.yaml       a daemon in each pod of an application

docs/deploy.md has the commands, also those that create the secrets.

IN EVERY CONTAINER

  - Give each daemon its own volume for /var/lib/hearsay. Never copy one.
  - Set "announce" if other daemons reach it at the address of its host.
  - A stopping daemon drains for up to 20 s (drainTimeout). Docker kills it
    after 10 s: use --stop-timeout 30.
  - With metrics.listen, probe /readyz for readiness and /healthz for liveness.

IN KUBERNETES

  - Start identical pods with --bootstrap-expect N, not with --first. They need
    podManagementPolicy: Parallel and publishNotReadyAddresses: true.
  - Mount the Secret with defaultMode: 0440 and an fsGroup, without subPath.
  - Set members.leaveOnStop where the disk goes with the pod.

SEE ALSO
  hearsay help join, monitoring, config, upgrade
`
