# What config/alerts.yaml says in cases that were once missed: promtool test rules alerts.rules-test.yaml
#
# Every target has a label beside instance and job, as many do.
rule_files: [../../../config/alerts.yaml]
evaluation_interval: 1m

tests:
  - name: one dead daemon of three
    interval: 1m
    input_series:
      - series: hearsay_build_info{instance="a", job="h", env="prod", version="0.2.0"}
        values: 1x200
      - series: hearsay_build_info{instance="b", job="h", env="prod", version="0.2.0"}
        values: 1x200
      # An update is no death.
      - series: hearsay_build_info{instance="b", job="h", env="prod", version="0.1.0"}
        values: 1x10
      - series: hearsay_build_info{instance="c", job="h", env="prod", version="0.2.0"}
        values: 1x10
      - series: hearsay_member_missing_seconds{instance="a", job="h", env="prod", peer="12D3", name="c"}
        values: _x10 0+60x190
      - series: hearsay_member_missing_seconds{instance="b", job="h", env="prod", peer="12D3", name="c"}
        values: _x10 0+60x190
    alert_rule_test:
      - eval_time: 30m
        alertname: HearsayDaemonGone
        exp_alerts:
          - exp_labels: { severity: page, instance: c, job: h, env: prod }
            exp_annotations:
              summary: c no longer gives metrics
              description: Check that the machine is on and that hearsayd runs there. If you removed it, this alert ends by itself.
      - eval_time: 15m
        alertname: HearsayMemberMissing
        exp_alerts: []
      - eval_time: 31m
        alertname: HearsayMemberMissing
        exp_alerts:
          - exp_labels: { severity: ticket, job: h, env: prod, peer: 12D3, name: c }
            exp_annotations:
              summary: c has been missing from the fleet for 21m 0s
              description: 'Check the machine. "hearsay members" on any other machine says more. If it will not return: "hearsay remove c".'
      - eval_time: 30m
        alertname: HearsayNotScraped
        exp_alerts: []

  - name: a restored hub that lacks changes, and refuses a device
    interval: 1m
    input_series:
      - series: hearsay_roster_lost_changes{instance="a", job="h", env="prod"}
        values: 2x30
      - series: hearsay_roster_refused_devices{instance="a", job="h", env="prod"}
        values: 3x30
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayLostChanges
        exp_alerts:
          - exp_labels: { severity: page, instance: a, job: h, env: prod }
            exp_annotations:
              summary: The roster of a lacks 2 changes
              description: A restore or a change of the admin key has lost them. Decide with "hearsay fleet review".
      - eval_time: 20m
        alertname: HearsayDeviceRefused
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, env: prod }
            exp_annotations:
              summary: a refuses 3 devices or tickets
              description: '"hearsay doctor" there says why, and how to let them in.'

  - name: maps that differ, where a target has a further label
    interval: 1m
    input_series:
      - series: hearsay_peer_differs_seconds{instance="a", job="h", env="prod", peer="12D3"}
        values: 0+60x30
      - series: hearsay_quiet_seconds{instance="a", job="h", env="prod"}
        values: 0+60x30
      - series: hearsay_dots_behind{instance="a", job="h", env="prod"}
        values: 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayDiffers
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, env: prod }
            exp_annotations:
              summary: a and a peer have different data
              description: No change is known to be missing there. Run "hearsay repair" on both.

  - name: damage that was found at a start after two hours off, and told once
    interval: 1m
    input_series:
      - series: hearsay_store_rewrites_total{instance="a", job="h", env="prod"}
        values: 1x10 _x120 1x120
      - series: hearsay_store_rolled_back_total{instance="a", job="h", env="prod"}
        values: 0x10 _x120 1x120
      - series: hearsay_dot_conflicts_total{instance="a", job="h", env="prod"}
        values: 0x10 _x120 0x120
      - series: hearsay_started_timestamp_seconds{instance="a", job="h", env="prod"}
        values: -90000x10 _x120 7800x120
    alert_rule_test:
      - eval_time: 140m
        alertname: HearsayStoreMended
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, env: prod }
            exp_annotations:
              summary: The store of a was damaged, and is repaired
              description: Nothing is lost. Check the disk.
      - eval_time: 140m
        alertname: HearsayStoreRolledBack
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, env: prod }
            exp_annotations:
              summary: The store of a was an old copy
              description: If you did not restore a backup, check the disk. Changes that no peer had received are lost.
      - eval_time: 140m
        alertname: HearsayDataDirectoryCopied
        exp_alerts: []
      - eval_time: 240m
        alertname: HearsayStoreMended
        exp_alerts: []

  - name: a textfile that nobody writes any more
    interval: 1m
    input_series:
      - series: node_textfile_mtime_seconds{instance="a", job="node", env="prod", file="/var/lib/node_exporter/hearsay.prom"}
        values: 0x30
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayMetricsOld
        exp_alerts:
          - exp_labels:
              {
                severity: page,
                instance: a,
                job: node,
                env: prod,
                file: /var/lib/node_exporter/hearsay.prom,
              }
            exp_annotations:
              summary: The metrics of hearsay on a are old
              description: They were written 20m 0s ago. Does the timer still run?

  - name: memory that is nearly full, by the heap or by what the daemon says, where a target has a further label
    interval: 1m
    input_series:
      - series: nodejs_heap_size_used_bytes{instance="a", job="h", env="prod"}
        values: 90x30
      - series: nodejs_heap_size_used_bytes{instance="b", job="h", env="prod"}
        values: 50x30
      - series: hearsay_heap_limit_bytes{instance="a", job="h", env="prod"}
        values: 100x30
      - series: hearsay_heap_limit_bytes{instance="b", job="h", env="prod"}
        values: 100x30
      - series: hearsay_memory_nearly_full{instance="a", job="h", env="prod"}
        values: 1x30
      - series: hearsay_memory_nearly_full{instance="b", job="h", env="prod"}
        values: 1x30
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayMemoryNearlyFull
        exp_alerts:
          - exp_labels: { severity: page, instance: a, job: h, env: prod }
            exp_annotations:
              summary: The memory of a is nearly full
              description: &full Writes there that make the map larger are refused, or will be soon. Delete keys, or give it more memory; "hearsay doctor" says how.
          - exp_labels: { severity: page, instance: b, job: h, env: prod }
            exp_annotations:
              summary: The memory of b is nearly full
              description: *full

  - name: a rollout is no death, but a pod that stays away is
    interval: 1m
    input_series:
      - series: hearsay_build_info{instance="1", job="h", namespace="a", pod="hearsay-0", controller_revision_hash="x"}
        values: 1x10
      - series: hearsay_build_info{instance="2", job="h", namespace="a", pod="hearsay-0", controller_revision_hash="y"}
        values: _x12 1x50
      - series: hearsay_build_info{instance="3", job="h", kubernetes_pod_name="hearsay-1"}
        values: 1x10
      - series: hearsay_build_info{instance="4", job="h", kubernetes_pod_name="hearsay-1"}
        values: _x12 1x50
      - series: hearsay_build_info{instance="5", job="h", namespace="a", pod="app-x-1", pod_template_hash="x"}
        values: 1x10
      - series: hearsay_build_info{instance="6", job="h", namespace="b", pod="hearsay-0"}
        values: 1x10
    alert_rule_test:
      - eval_time: 40m
        alertname: HearsayDaemonGone
        exp_alerts:
          - exp_labels: { severity: page, instance: '6', job: h, namespace: b, pod: hearsay-0 }
            exp_annotations:
              summary: 6 no longer gives metrics
              description: Check that the machine is on and that hearsayd runs there. If you removed it, this alert ends by itself.

  - name: a named map that was rolled back at the start, and another one later
    interval: 1m
    input_series:
      - series: hearsay_maps_with_problem{instance="a", job="h", problem="rolled-back"}
        values: 1x120 2x120
      - series: hearsay_started_timestamp_seconds{instance="a", job="h"}
        values: 0x240
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayMapsHadIncident
        exp_alerts:
          - exp_labels: &incident { severity: ticket, instance: a, job: h, problem: rolled-back }
            exp_annotations:
              summary: '1 maps of a: rolled-back'
              description: &lost Writes may have been lost or refused. "hearsay doctor" there names the maps.
      - eval_time: 90m
        alertname: HearsayMapsHadIncident
      - eval_time: 130m
        alertname: HearsayMapsHadIncident
        exp_alerts:
          - exp_labels: *incident
            exp_annotations: { summary: '2 maps of a: rolled-back', description: *lost }

  - name: a silent leaf is named once, although two members report it
    interval: 1m
    input_series:
      - series: hearsay_leaf_silent_seconds{instance="a", job="h", name="pump-1", peer="p"}
        values: 90000x30
      - series: hearsay_leaf_silent_seconds{instance="b", job="h", name="pump-1", peer="p"}
        values: 90000x30
      - series: hearsay_leaf_silent_seconds{instance="a", job="h", name="pump-2", peer="q"}
        values: 600x30
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayLeafSilent
        exp_alerts:
          - exp_labels: { severity: ticket, job: h, name: pump-1, peer: p }
            exp_annotations:
              summary: The leaf pump-1 has been silent for 1d 1h 0m 0s
              description: 'Check the device. If it will not return: "hearsay remove --revoke pump-1", with --keep-tickets if other devices need its ticket.'

  - name: a long backlog of a forwarder alerts, and a short outage does not
    interval: 1m
    input_series:
      - series: hearsay_forward_backlog_seconds{instance="a", job="node", map="pump-*", prefix="out/"}
        values: 0+60x20 0x10
      - series: hearsay_forward_backlog_seconds{instance="b", job="node", map="pump-*", prefix="out/"}
        values: 0+60x10 0+60x10 0x10
    alert_rule_test:
      - eval_time: 20m
        alertname: HearsayForwardBacklog
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: node, map: pump-*, prefix: out/ }
            exp_annotations:
              summary: a has had a backlog in out/ for 20m 0s
              description: The target is down, too slow, or rejects values. The log of "hearsay forward" or "mirror" says which. Devices wait when their maps are full.
      - eval_time: 25m
        alertname: HearsayForwardBacklog

  - name: a backlog that fills a map names its leaf, also without the metrics of a forwarder
    interval: 1m
    input_series:
      - series: hearsay_leaf_problem{instance="a", job="h", name="pump-1", peer="p", problem="full"}
        values: 1x30
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayLeafProblem
        exp_alerts:
          - exp_labels: { severity: ticket, job: h, name: pump-1, peer: p, problem: full }
            exp_annotations:
              summary: 'The leaf pump-1: full'
              description: '"hearsay leaves --problems" on any member says what to do.'

  - name: a gap in a journal names its machine, be it a leaf or a member
    interval: 1m
    input_series:
      - series: hearsay_leaf_problem{instance="a", job="h", name="pump-1", peer="p", problem="journal-gap"}
        values: 1x30
      - series: hearsay_append_problem{instance="a", job="h", problem="append-stalled"}
        values: 1x30
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayLeafProblem
        exp_alerts:
          - exp_labels: { severity: ticket, job: h, name: pump-1, peer: p, problem: journal-gap }
            exp_annotations:
              summary: 'The leaf pump-1: journal-gap'
              description: '"hearsay leaves --problems" on any member says what to do.'
      - eval_time: 10m
        alertname: HearsayAppendProblem
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, problem: append-stalled }
            exp_annotations:
              summary: 'The journal of a: append-stalled'
              description: Entries are lost, or "hearsay append" no longer stores them. "hearsay doctor" there says more.

  - name: a certificate is named a week before it expires
    interval: 1m
    input_series:
      - series: hearsay_certificate_expiry_timestamp_seconds{instance="a", job="h", listener="redis"}
        values: 600000x30
      - series: hearsay_certificate_expiry_timestamp_seconds{instance="a", job="h", listener="http"}
        values: 700000x30
    alert_rule_test:
      - eval_time: 10m
        alertname: HearsayCertificateExpires
        exp_alerts:
          - exp_labels: { severity: ticket, instance: a, job: h, listener: redis }
            exp_annotations:
              summary: The redis certificate of a expires within a week
              description: Renew it. "hearsay doctor" there says when it expires.

  - name: named maps fill a large disk
    interval: 1m
    input_series:
      - series: hearsay_store_size_bytes{instance="hub", job="h", env="prod"}
        values: 1000000x20
      - series: hearsay_store_free_bytes{instance="hub", job="h", env="prod"}
        values: 1400000000x20
      - series: hearsay_store_room_bytes{instance="hub", job="h", env="prod"}
        values: 5000000x9 0x10
    alert_rule_test:
      - eval_time: 9m
        alertname: HearsayDiskNearlyFull
        exp_alerts: []
      - eval_time: 16m
        alertname: HearsayDiskNearlyFull
        exp_alerts:
          - exp_labels: { severity: page, instance: hub, job: h, env: prod }
            exp_annotations:
              summary: The disk of hub is nearly full
              description: 0B are left for its store.

  - name: garbage waits for a dead member
    interval: 1m
    input_series:
      - series: hearsay_garbage_held_by{instance="hub", job="h", member="laptop"}
        values: 1x10
    alert_rule_test:
      - eval_time: 4m
        alertname: HearsayGarbageWaits
        exp_alerts: []
      - eval_time: 6m
        alertname: HearsayGarbageWaits
        exp_alerts:
          - exp_labels: { severity: ticket, instance: hub, job: h, member: laptop }
            exp_annotations:
              summary: Expired keys on hub wait for laptop
              description: They take a tenth of the room for a map. Bring that member back, or run "hearsay remove laptop" if it is gone for good, with --revoke for a leaf.
