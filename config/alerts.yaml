# Alerting rules for Prometheus, to adapt. "hearsay help metrics" explains the metrics, and "hearsay help monitoring" how to
# collect them. "hearsay doctor" on the machine says what to do.
#
#   rule_files: [alerts.yaml]                       promtool check rules alerts.yaml
#
# Your targets may have more labels than instance and job. If a counter is above 0 when Prometheus first sees it, Prometheus does
# not count that as an increase. So alerts for single events also look at daemons that were started in the last hour.
#
# severity page: writes fail, or data may be lost. severity ticket: it works, and somebody should look at it during the day.

groups:
  - name: hearsay
    rules:
      - alert: HearsayStoreFailing
        # The daemon opens its store again by itself, within seconds. A disk that is full or broken takes longer.
        expr: hearsay_store_failing == 1
        for: 1m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot write its store'
          description: Writes there are refused, and reads go on. Check the disk. The daemon tries again at least every half a minute.

      - alert: HearsayDiskHangs
        expr: hearsay_store_commit_under_way_seconds > 10
        labels: { severity: page }
        annotations:
          summary: 'The disk of {{ $labels.instance }} does not answer'
          description: 'The disk has been writing for {{ $value | humanizeDuration }}, and all writes wait for it.'

      - alert: HearsayDiskNearlyFull
        # The store rewrites its files: for a while, the old and the new file both exist.
        expr: hearsay_store_free_bytes < hearsay_store_size_bytes / 2 or hearsay_store_free_bytes < 64 * 1024 * 1024 or hearsay_store_room_bytes == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The disk of {{ $labels.instance }} is nearly full'
          description: '{{ $value | humanize1024 }}B are left for its store.'

      - alert: HearsayStoreDamaged
        expr: hearsay_store_loss_open == 1
        labels: { severity: page }
        annotations:
          summary: 'Records of the store of {{ $labels.instance }} were lost'
          description: Peers send back what they have. Keep them running, and check the disk.

      - alert: HearsayStoreNotMended
        expr: hearsay_store_damaged == 1
        labels: { severity: page }
        annotations:
          summary: 'The store of {{ $labels.instance }} is damaged'
          description: Everything is still in memory, so do not restart hearsayd. "hearsay status" says why the store cannot be written again. Correct that, and run "hearsay verify".

      - alert: HearsayStoreMended
        expr: increase(hearsay_store_rewrites_total[1h]) > 0 or (hearsay_store_rewrites_total > 0 and time() - hearsay_started_timestamp_seconds < 3600)
        labels: { severity: ticket }
        annotations:
          summary: 'The store of {{ $labels.instance }} was damaged, and is repaired'
          description: Nothing is lost. Check the disk.

      - alert: HearsayStoreRolledBack
        # This alert also comes after a backup was restored.
        expr: increase(hearsay_store_rolled_back_total[1h]) > 0 or (hearsay_store_rolled_back_total > 0 and time() - hearsay_started_timestamp_seconds < 3600)
        labels: { severity: ticket }
        annotations:
          summary: 'The store of {{ $labels.instance }} was an old copy'
          description: If you did not restore a backup, check the disk. Changes that no peer had received are lost.

      - alert: HearsayRemovalsHeld
        expr: hearsay_removals_held > 0
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} holds back {{ $value }} deletions'
          description: Peers say that these keys were deleted, but nothing proves it. Decide with "hearsay removals".

      - alert: HearsayLostChanges
        # A revoked machine may be admitted until the operator decides.
        expr: hearsay_roster_lost_changes > 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The roster of {{ $labels.instance }} lacks {{ $value }} changes'
          description: A restore or a change of the admin key has lost them. Decide with "hearsay fleet review".

      - alert: HearsayDataDirectoryCopied
        expr: increase(hearsay_dot_conflicts_total[1h]) > 0 or (hearsay_dot_conflicts_total > 0 and time() - hearsay_started_timestamp_seconds < 3600)
        labels: { severity: page }
        annotations:
          summary: A change arrived with two different contents
          description: A data directory was copied, or replaced by an older copy. The log of {{ $labels.instance }} names the peers.

      - alert: HearsayNotScraped
        expr: absent(hearsay_build_info)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: Prometheus gets no metrics of hearsay

      - alert: HearsayDaemonGone
        # For an hour. HearsayMemberMissing lasts for as long as another daemon runs.
        # A pod of a StatefulSet returns under its name, with another address. One of a Deployment is replaced under another name.
        # Both need the usual labels of Kubernetes targets: pod or kubernetes_pod_name, and pod_template_hash.
        expr: >
          group without (version) (present_over_time(hearsay_build_info{pod_template_hash=""}[1h]))
          unless group without (version) (hearsay_build_info)
          unless on (job, cluster, namespace, pod) hearsay_build_info{pod!=""}
          unless on (job, cluster, kubernetes_namespace, kubernetes_pod_name) hearsay_build_info{kubernetes_pod_name!=""}
        for: 5m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} no longer gives metrics'
          description: Check that the machine is on and that hearsayd runs there. If you removed it, this alert ends by itself.

      - alert: HearsayMemberMissing
        # One alert for each missing daemon, even if several others report it.
        expr: max without (instance) (hearsay_member_missing_seconds) > 600
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.name }} has been missing from the fleet for {{ $value | humanizeDuration }}'
          description: 'Check the machine. "hearsay members" on any other machine says more. If it will not return: "hearsay remove {{ $labels.name }}".'

      - alert: HearsayDeviceRefused
        # Anybody who reaches the port can cause this, so it wakes nobody.
        expr: hearsay_roster_refused_devices > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} refuses {{ $value }} devices or tickets'
          description: '"hearsay doctor" there says why, and how to let them in.'

      - alert: HearsayMetricsOld
        # For the textfile collector of node_exporter, which serves the last file forever.
        expr: time() - node_textfile_mtime_seconds{file=~".*hearsay.*"} > 600
        labels: { severity: page }
        annotations:
          summary: 'The metrics of hearsay on {{ $labels.instance }} are old'
          description: 'They were written {{ $value | humanizeDuration }} ago. Does the timer still run?'

      - alert: HearsayCutOff
        # A daemon without any peers never fails to connect, so it causes no alert.
        expr: hearsay_peers == 0 and increase(hearsay_dials_failed_total[10m]) > 0
        for: 10m
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} cannot reach any of its peers'
          description: It continues to work, and catches up later. "hearsay doctor" there says why, for example the network or another network key.

      - alert: HearsayNotComplete
        expr: hearsay_complete == 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} is not complete'
          description: It is still copying data; missing keys may arrive soon.

      - alert: HearsayRepairStuck
        expr: hearsay_stuck_seconds > 180
        labels: { severity: page }
        annotations:
          summary: '{{ $labels.instance }} lacks changes, and none arrive'
          description: 'None has arrived for {{ $value | humanizeDuration }}. Run "hearsay repair" there, and read its output.'

      - alert: HearsayBehind
        expr: hearsay_behind_seconds > 300
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has been behind for {{ $value | humanizeDuration }}'
          description: It is catching up, or more is written than its connections and limits allow.

      - alert: HearsayDiffers
        # If nothing was written for a while, every comparison should agree.
        expr: max without (peer) (hearsay_peer_differs_seconds) > 120 and hearsay_quiet_seconds > 30 and hearsay_dots_behind == 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} and a peer have different data'
          description: No change is known to be missing there. Run "hearsay repair" on both.

      - alert: HearsayChangesLost
        expr: hearsay_dots_lost > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: 'No peer has {{ $value }} changes that are missing on {{ $labels.instance }}'
          description: A daemon that made them is away, or its disk was lost.

      - alert: HearsayClockInDoubt
        # A daemon also doubts its clock for some minutes after its start.
        expr: hearsay_clock_in_doubt == 1
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: 'The clock of {{ $labels.instance }} is in doubt'
          description: Until this is corrected, keys expire at the wrong time there, and expired values may stay. Is NTP running there and on its peers?

      - alert: HearsayExtensionLost
        expr: increase(hearsay_extensions_lost_total[1h]) > 0
        labels: { severity: ticket }
        annotations:
          summary: 'Keys whose TTL was extended are gone from {{ $labels.instance }}'
          description: Its log names them under EXTENSION_LOST. A member was removed or forgotten, and has returned. Write them again.

      - alert: HearsayGarbageWaits
        expr: hearsay_garbage_held_by == 1
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'Expired keys on {{ $labels.instance }} wait for {{ $labels.member }}'
          description: They take a tenth of the room for a map. Bring that member back, or run "hearsay remove {{ $labels.member }}" if it is gone for good, with --revoke for a leaf.

      - alert: HearsayNoGossip
        expr: hearsay_peers_without_gossip > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has peers without gossip'
          description: Changes arrive only by anti-entropy, some seconds later.

      - alert: HearsayEventLoopStalls
        expr: increase(hearsay_event_loop_stalled_seconds_total[10m]) > 10
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} stalled for {{ $value | humanizeDuration }} of ten minutes'
          description: The log says EVENT_LOOP_STALLED, and whether the daemon was busy or got no CPU time.

      - alert: HearsayMemoryNearlyFull
        expr: hearsay_memory_nearly_full == 1 or nodejs_heap_size_used_bytes / hearsay_heap_limit_bytes > 0.85
        for: 5m
        labels: { severity: page }
        annotations:
          summary: 'The memory of {{ $labels.instance }} is nearly full'
          description: Writes there that make the map larger are refused, or will be soon. Delete keys, or give it more memory; "hearsay doctor" says how.

      - alert: HearsayMapsFailing
        # The alerts above are about the map default. These three cover every map.
        expr: hearsay_maps_with_problem{problem=~"unopened|store-failing|store-damaged|removals-held"} > 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: '{{ $value }} maps of {{ $labels.instance }}: {{ $labels.problem }}'
          description: '"hearsay doctor" there names them.'

      - alert: HearsayMapsNeedAttention
        expr: hearsay_maps_with_problem{problem=~"not-held|diverged|ahead|readers-diverged|full|stuck|changes-lost|writers-doubted|differs|incomplete|behind|clock-in-doubt"} > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} maps of {{ $labels.instance }}: {{ $labels.problem }}'
          description: '"hearsay doctor" there names them.'

      - alert: HearsayMapsHadIncident
        # A map keeps these until the daemon restarts, so the alert lasts for an hour after each further map.
        expr: >
          hearsay_maps_with_problem{problem=~"dot-conflict|rolled-back|extensions-lost|arrived-expired|overloaded"} > 0
          unless (
            hearsay_maps_with_problem <= min_over_time(hearsay_maps_with_problem[1h])
            and ignoring (problem) time() - hearsay_started_timestamp_seconds >= 3600
          )
        labels: { severity: ticket }
        annotations:
          summary: '{{ $value }} maps of {{ $labels.instance }}: {{ $labels.problem }}'
          description: Writes may have been lost or refused. "hearsay doctor" there names the maps.

      - alert: HearsayLeafProblem
        # One alert for each leaf and problem, although every member reports it.
        expr: max without (instance) (hearsay_leaf_problem{problem!="silent"}) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The leaf {{ $labels.name }}: {{ $labels.problem }}'
          description: '"hearsay leaves --problems" on any member says what to do.'

      - alert: HearsayLeafSilent
        # Leaves may be offline. Choose the time that is too long for your devices.
        expr: min without (instance) (hearsay_leaf_silent_seconds) > 24 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The leaf {{ $labels.name }} has been silent for {{ $value | humanizeDuration }}'
          description: 'Check the device. If it will not return: "hearsay remove --revoke {{ $labels.name }}", with --keep-tickets if other devices need its ticket.'

      - alert: HearsayAppendProblem
        # For the journal of the machine that is scraped. For that of a leaf, its hubs raise HearsayLeafProblem.
        expr: hearsay_append_problem > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The journal of {{ $labels.instance }}: {{ $labels.problem }}'
          description: Entries are lost, or "hearsay append" no longer stores them. "hearsay doctor" there says more.

      - alert: HearsayForwardBacklog
        # From --metrics-file of "hearsay forward" and "hearsay mirror". If that process has stopped, HearsayMetricsOld fires.
        # Without the file, a backlog shows when a map is nearly full: HearsayLeafProblem, HearsayMapsNeedAttention.
        expr: hearsay_forward_backlog_seconds > 900
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has had a backlog in {{ $labels.prefix }} for {{ $value | humanizeDuration }}'
          description: The target is down, too slow, or rejects values. The log of "hearsay forward" or "mirror" says which. Devices wait when their maps are full.

      - alert: HearsayLeavesRefused
        expr: hearsay_leaves_connected >= hearsay_leaves_limit and hearsay_leaves > hearsay_leaves_connected
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} has no room for more leaves'
          description: Raise connections.leaves, or add a member.

      - alert: HearsayWritesRefused
        expr: increase(hearsay_writes_refused_total[5m]) > 0
        labels: { severity: ticket }
        annotations:
          summary: '{{ $labels.instance }} refused {{ $value }} writes'
          description: More was written than the disk can save in time (OVERLOADED).

      - alert: HearsayCertificateExpires
        expr: hearsay_certificate_expiry_timestamp_seconds - time() < 7 * 24 * 3600
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: 'The {{ $labels.listener }} certificate of {{ $labels.instance }} expires within a week'
          description: Renew it. "hearsay doctor" there says when it expires.

      - alert: HearsayStrangersAtTheDoor
        expr: increase(hearsay_inbound_connections_total[1h]) - increase(hearsay_inbound_handshakes_total[1h]) > 100
        labels: { severity: ticket }
        annotations:
          summary: 'Many connections to {{ $labels.instance }} do not have the secret of the fleet'
          description: Somebody tries to get in, or a daemon has an old network key.
