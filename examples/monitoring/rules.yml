# Alerts for holdfast clusters. Severities: critical pages an operator, warning can
# wait for working hours. RUNBOOK.md has a section for each alert.
#
# "make generate" writes this file from internal/alerts, and "make test-long SUITE=monitoring" tests it.
groups:
  # The problems that holdfast status reports. Each description has the status's own remedy.
  - name: holdfast-findings
    rules:
      - alert: HoldfastFinding
        expr: |-
          max without (variant) (health_findings{job='holdfast',severity!='notice'} > 0
            unless health_findings{job='holdfast',about='',kind='failed_over',variant=~'|hanging'}
            unless health_findings{job='holdfast',about='',kind='disk_hung'}
            unless health_findings{job='holdfast',about='',kind='failed_over',variant='hanging'}
            unless health_findings{job='holdfast',kind='lost_with_faulty_disk'}
            unless health_findings{job='holdfast',about='',kind='side_disk_unhealthy'}
            unless health_findings{job='holdfast',about='',kind='failover_off',variant='bad_side'}
            unless health_findings{job='holdfast',about='',kind='failover_off',variant=''}
            unless health_findings{job='holdfast',about='',kind='side_disk_full',severity='critical',variant=''}
            unless health_findings{job='holdfast',about='',kind='side_disk_full',severity='warning'}
            unless health_findings{job='holdfast',about='',kind='disk_full',variant='running_out'}
            unless health_findings{job='holdfast',about='',kind='side_disk_full',severity='critical'}
            unless health_findings{job='holdfast',about='',kind='program_not_locked'}
            unless health_findings{job='holdfast',kind='unreachable'}
            unless health_findings{job='holdfast',kind='no_leader'}
            unless health_findings{job='holdfast',about='',kind=~'not_ready|cut_off|no_leader|no_progress|partition_failed|quarantined|lost_writes'}
            unless health_findings{job='holdfast',about='',kind='joining',variant='unready'}
            unless health_findings{job='holdfast',about='',kind='lagging',variant='unready'}
            unless health_findings{job='holdfast',about='',kind=~'link_failed|partial_partition'}
            unless health_findings{job='holdfast',about='',kind='disk_full',variant=''}
            unless health_findings{job='holdfast',about='',kind='disk_filling'}
            unless health_findings{job='holdfast',about='',kind='connections_refused'}
            unless health_findings{job='holdfast',about='',kind='data_quota',severity='warning'}
            unless health_findings{job='holdfast',about='',kind='data_quota',severity='critical'}
            unless health_findings{job='holdfast',kind='prefix_quota'}
            unless health_findings{job='holdfast',about='',kind=~'certificate|client_certificate'}
            unless health_findings{job='holdfast',about='',kind='certificate',severity='critical'}
            unless health_findings{job='holdfast',about='',kind='client_certificate',severity='critical'}
            unless health_findings{job='holdfast',kind='token_expiring'}
            unless health_findings{job='holdfast',kind='backup',variant='overdue'}
            unless health_findings{job='holdfast',about='',kind='backup',variant=''}
            unless health_findings{job='holdfast',kind=~'diverged|lost_writes'}
            unless health_findings{job='holdfast',about='',kind=~'file_corrupt|corrupt_files_kept'}
            unless health_findings{job='holdfast',about='',kind='file_corrupt'}
            unless health_findings{job='holdfast',about='',kind='log_corrupt',variant=''}
            unless health_findings{job='holdfast',about='',kind='log_corrupt',variant='received'})
        for: 2m
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the status reports {{ $labels.kind }}"
          description: >-
            A finding has degraded the status for two minutes. The alert has its kind and its severity as labels.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,kind=%[3]q,severity=%[4]q})" $labels.cluster $labels.node $labels.kind $labels.severity | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfinding

      - alert: HoldfastLogOnSecondary
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='failed_over',variant=~'|hanging'}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a log has been on its side disk for over a minute"
          description: >-
            A log has been on its side disk for over a minute, and its data disk does not keep up. No write is lost.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='failed_over',variant=~'|hanging'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the data disk. The log returns to it automatically once it is healthy. Until then, keep the engine running and the side disk
            attached.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogonsecondary

      - alert: HoldfastPrimaryHung
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='disk_hung'}
            or health_findings{job='holdfast',about='',kind='failed_over',variant='hanging'}) > 0
        for: 5s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a data disk does not respond"
          description: >-
            Operations on the data disk have not returned for over 5 s. An engine cannot start while that lasts.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='disk_hung'} or health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='failed_over',variant='hanging'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the data disk. Do not restart the engine, which cannot start without it. It answers DNS and stale reads, and resumes once the disk
            responds. After storage.max_sync_duration, the setting storage.max_sync_exit decides whether it exits.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprimaryhung

      - alert: HoldfastServerLostWithDisk
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind='lost_with_faulty_disk'}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: a server stopped responding while its disk was faulty"
          description: >-
            A server reported a stalled, full or damaged store, and then stopped responding. Its own alerts have resolved.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='lost_with_faulty_disk'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            An engine may exit if its disk accepts no write for storage.max_sync_duration. Check that disk and the engine's log.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastserverlostwithdisk

      - alert: HoldfastSideUnhealthy
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='side_disk_unhealthy'}
            or health_findings{job='holdfast',about='',kind='failover_off',variant='bad_side'}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a side disk is unhealthy"
          description: >-
            The side disk is full, read-only, slow, stalled or missing, so the log cannot rely on it. Writes continue while the data disk works. After
            a crash, the engine may need that disk to start.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='side_disk_unhealthy'} or health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='failover_off',variant='bad_side'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check that disk. If the data disk hangs too, writes on this node are slow or blocked.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsideunhealthy

      - alert: HoldfastSideNotArmed
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='failover_off',variant=''}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a side disk is not armed"
          description: >-
            The side disk is healthy, but the log would not fail over. Usually, storage.wal_failover.unhealthy_op_threshold exceeds
            storage.max_sync_duration.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='failover_off',variant=''})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidenotarmed

      - alert: HoldfastJournalFilling
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='side_disk_full',severity='critical',variant=''}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the journal on a side disk is almost full"
          description: >-
            The data disk is stalled, and the writes that the side disk holds for it near their limit. Fewer writes gain time.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='side_disk_full',severity='critical',variant=''})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the data disk. Once the side disk is full, this server acknowledges no writes until the data disk responds.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastjournalfilling

      - alert: HoldfastSideDiskFull
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='side_disk_full',severity='warning'}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a side disk has too little free space"
          description: >-
            The side disk has less than 192 MiB free, or less than an eighth of a smaller disk, so it could bridge only a brief stall.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='side_disk_full',severity='warning'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Delete other files from the side disk, or enlarge it. No restart is needed.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidediskfull

      - alert: HoldfastDataDiskRunningOut
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='disk_full',variant='running_out'}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a data disk is full within 15 minutes"
          description: >-
            The data disk stalls, and within 15 minutes the data outgrows the space for the snapshot that must end the stall.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='disk_full',variant='running_out'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Delete keys, or stop the clients that add most. Once the disk is full, new data is refused.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdatadiskrunningout

      - alert: HoldfastSideDiskRunningOut
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='side_disk_full',severity='critical'}) > 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a side disk will soon be full"
          description: >-
            The data disk stalls, and the side disk is almost full or fills within 15 minutes. Fewer writes gain time.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='side_disk_full',severity='critical'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the data disk. Once the side disk is full, this server acknowledges no writes until the data disk responds.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsidediskrunningout

      - alert: HoldfastProgramNotLocked
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='program_not_locked'}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the engine or its host agent is not locked in memory"
          description: >-
            The engine or its host agent could not lock its code in memory, so a stalled boot disk can stop it.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='program_not_locked'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Raise the limit on locked memory to 256 MiB (LimitMEMLOCK=256M in a systemd unit, or ulimit -l 262144) or grant CAP_IPC_LOCK, and restart
            the engine.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprogramnotlocked

      - alert: HoldfastServerUnreachable
        expr: |-
          max by (cluster, about) (health_findings{job='holdfast',kind='unreachable'}) > 0
          unless on (cluster, about) label_replace(up{job="holdfast"} == 0, "about", "$1", "node", "(.*)")
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: the other servers cannot reach {{ $labels.about }}"
          description: >-
            A server does not respond to the others. Prometheus still reaches it, or lacks it among its targets.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='unreachable'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check that the machine is up and reachable. If its engine has stopped, start it, and read its log.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastserverunreachable

      - alert: HoldfastNoLeader
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind='no_leader'}) > 0
          unless on (cluster) health_available{job="holdfast"} == 1
          or max by (cluster) (up{job="holdfast",role!="client"}) == 0
          or max by (cluster) (health_available{job="holdfast"}) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no server has contact with a leader that can commit"
          description: >-
            No server that Prometheus reaches knows a leader of a partition that can commit, so its writes fail. This includes servers that all wait
            to start.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='no_leader'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check that a majority of the voters run and reach each other on the server port. Restart missing servers with their disks unchanged. If a
            majority is permanently lost, see `holdfast operator recover`.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnoleader

      - alert: HoldfastNotReady
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind=~'not_ready|cut_off|no_leader|no_progress|partition_failed|quarantined|lost_writes'}
            or health_findings{job='holdfast',about='',kind='joining',variant='unready'}
            or health_findings{job='holdfast',about='',kind='lagging',variant='unready'}) > 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the server cannot serve requests"
          description: >-
            The engine runs, but requests through it have failed for two minutes: it waits to join, has no leader, cannot forward to it, lags behind
            it, or leads without committing.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind=~'not_ready|cut_off|no_leader|no_progress|partition_failed|quarantined|lost_writes'} or health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='joining',variant='unready'} or health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='lagging',variant='unready'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            If this lasts, check the other findings about it and the leader, and then the network link between them.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnotready

      - alert: HoldfastLinkFailing
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind=~'link_failed|partial_partition'}) > 0
          unless on (cluster, node) (up{job="holdfast",role="client"} unless on (cluster) health_available{job="holdfast"} == 1)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a link to a server fails"
          description: >-
            A connection to a server fails in one direction, in both, or for large packets. Requests may still succeed through another server. Client
            nodes do not fire it while no server is available.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind=~'link_failed|partial_partition'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlinkfailing

      - alert: HoldfastDiskFull
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='disk_full',variant=''}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a data disk has no free space for new data"
          description: >-
            The remaining space is reserved for the next snapshot and the log. Unless a majority of the voters has more, new data is refused. Reads
            and deletes succeed.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='disk_full',variant=''})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Delete keys or other files, or enlarge the disk. Meanwhile, leadership moves to a server with free space, if there is one.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdiskfull

      - alert: HoldfastDiskFilling
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='disk_filling'}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: less than a quarter of a data disk is free"
          description: >-
            Less than a quarter of a data disk is free. The store grows with the data, because it keeps up to three snapshots.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='disk_filling'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check whether the store or other files use the space, and enlarge the disk before new data is refused.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdiskfilling

      - alert: HoldfastClientsTurnedAway
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='connections_refused'}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: new clients were rejected in the last five minutes"
          description: >-
            All connections that the node allows were busy, so new clients received status 429.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='connections_refused'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastclientsturnedaway

      - alert: HoldfastDataQuotaFilling
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='data_quota',severity='warning'}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the data nears its quota"
          description: >-
            The data uses 80 % of its quota. At the quota, writes that add data are refused.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='data_quota',severity='warning'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Delete data, or give the servers more memory. Only raise limits.data_quota if they have memory for two copies of the data, which a restore
            needs.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdataquotafilling

      - alert: HoldfastDataQuotaExceeded
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='data_quota',severity='critical'}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the data quota is exceeded"
          description: >-
            Writes that add data fail with status 507. New sessions, locks, services and tokens succeed until their reserves are used up.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='data_quota',severity='critical'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Delete data, or give the servers more memory. Only raise limits.data_quota if they have memory for two copies of the data, which a restore
            needs.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdataquotaexceeded

      - alert: HoldfastPrefixQuotaFilling
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind='prefix_quota'}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a key prefix is near or above its quota"
          description: >-
            The keys under a prefix use at least 80 % of its quota. A write that does not fit fails with status 507. Other prefixes are not affected.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='prefix_quota'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Find the prefix in the usage that holdfast status shows. Delete keys under it, or raise its setting quota.prefix.<prefix>.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastprefixquotafilling

      - alert: HoldfastCertificateEnding
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind=~'certificate|client_certificate'}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a certificate expires within a month"
          description: >-
            A certificate of the node, of a CA or of a client expires within 30 days, or is in the last quarter of a shorter lifetime. It also fires
            90 days before a CA that host agents manage expires, for a client node that has had the CA key, and for a client that is refused for an
            expired certificate.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind=~'certificate|client_certificate'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcertificateending

      - alert: HoldfastCertificateExpired
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='certificate',severity='critical'}
            or health_findings{job='holdfast',about='',kind='client_certificate',severity='critical'}) > 0
          or last_over_time(security_certificate_expiration_node{job="holdfast"}[1d]) < time()
          or last_over_time(security_certificate_expiration_https{job="holdfast"}[1d]) < time()
          or last_over_time(security_certificate_expiration_ca{job="holdfast"}[1d]) < time()
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a certificate has expired"
          description: >-
            A certificate of the node or of a client has expired. Open connections stay open, and new ones fail. The plain port on the node's loopback
            address still works. A refused client fires this alert only if the node has accepted its certificate in the last 25 hours of its validity,
            and has not restarted since. Otherwise, it fires only HoldfastCertificateEnding.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='certificate',severity='critical'} or health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='client_certificate',severity='critical'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcertificateexpired

      - alert: HoldfastTokenEnding
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind='token_expiring'}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: an ACL token expires within a month"
          description: >-
            A token that lasts a week or more, and is not from a login, expires within 30 days or is in the last quarter of a shorter lifetime. It is
            then deleted.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='token_expiring'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            A token cannot be extended, so give its application a new one, and then delete the old one. holdfast status shows the accessor ID to a
            token with acl read.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfasttokenending

      - alert: HoldfastBackupOld
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind='backup',variant='overdue'}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: a backup is overdue"
          description: >-
            The newest backup is older than two intervals, or none exists.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind='backup',variant='overdue'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check that the destination responds, and read the engine's log.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastbackupold

      - alert: HoldfastBackupFailing
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='backup',variant=''}) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: this node cannot back up the cluster"
          description: >-
            A server cannot access the destination of backups, or does not find those of the others there. Old backups are deleted only after a new
            one succeeds.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='backup',variant=''})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Fix the destination or this node's credentials for it. The node retries automatically.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastbackupfailing

      - alert: HoldfastReplicasDiffer
        expr: |-
          max by (cluster) (health_findings{job='holdfast',kind=~'diverged|lost_writes'}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: the servers have different data"
          description: >-
            Servers have different data at the same index. One that differs from the majority has stopped serving and voting. Without a majority, all
            keep serving.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,kind=~'diverged|lost_writes'})" $labels.cluster | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastreplicasdiffer

      - alert: HoldfastCorruptionFound
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind=~'file_corrupt|corrupt_files_kept'}) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a file was found corrupt or outdated"
          description: >-
            A server has found a corrupt file, so its disk, controller or memory damages data, unless that disk was restored from a snapshot. It has
            repaired itself, unless HoldfastFileCorrupt fires. The alert lasts until you delete the directory in which it keeps the old files.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind=~'file_corrupt|corrupt_files_kept'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcorruptionfound

      - alert: HoldfastFileCorrupt
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='file_corrupt'}) > 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: a corrupt file is not repaired"
          description: >-
            A server has a corrupt file, and has not repaired it for five minutes. The quorum cannot rely on it.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='file_corrupt'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            `holdfast status` shows the cause and its remedy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfilecorrupt

      - alert: HoldfastLogCorrupt
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='log_corrupt',variant=''}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the raft log on disk differs from what was written"
          description: >-
            A part of the raft log was read back with a wrong checksum. The engine still serves correct data from memory. A repair ends the alert.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='log_corrupt',variant=''})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the engine's log, the disk and the memory. Unless the server repairs itself, replace its store while the other voters are healthy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogcorrupt

      - alert: HoldfastLogDiverged
        expr: |-
          max without (kind, severity, variant, about) (health_findings{job='holdfast',about='',kind='log_corrupt',variant='received'}) > 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the raft log differs from the leader's"
          description: >-
            A follower received entries that differ from those that the leader wrote. If all followers report it, the faulty memory or network card is
            the leader's.
            {{- range printf "count by (summary, remedy) (health_finding_info{job='holdfast',cluster=%[1]q,node=%[2]q,about='',kind='log_corrupt',variant='received'})" $labels.cluster $labels.node | query }}
            Finding: {{ .Labels.summary }}. {{ .Labels.remedy }}
            {{- else }}
            Check the engine's log, the disk and the memory. Unless the server repairs itself, replace its store while the other voters are healthy.
            {{- end }}
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastlogdiverged

  # What a node cannot report.
  - name: holdfast-absences
    rules:
      - alert: HoldfastNodeDown
        expr: |-
          up{job="holdfast"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the node does not respond"
          description: >-
            Prometheus has not been able to scrape the node for a minute. Check that the machine is up and reachable. If its engine has stopped, start
            it, and read its log.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastnodedown

      - alert: HoldfastQuorumAtRisk
        expr: |-
          sum by (cluster) (up{job="holdfast",voter!="no"}) == floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2) + 1
          and sum by (cluster) (up{job="holdfast",voter!="no"}) < count by (cluster) (up{job="holdfast",voter!="no"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: {{ $value }} voters are left, just enough for a quorum"
          description: >-
            Voters are down, and all writes stop if one more fails or restarts. Check that the machine is up and reachable. If its engine has stopped,
            start it, and read its log.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumatrisk

      - alert: HoldfastQuorumLost
        expr: |-
          sum by (cluster) (up{job="holdfast",voter!="no"}) <= floor(count by (cluster) (up{job="holdfast",voter!="no"}) / 2)
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.cluster }}: no quorum, {{ $value }} voters respond"
          description: >-
            Prometheus cannot scrape a majority of the voters. Unless the cause is its own certificate or token, writes fail and only stale reads
            succeed. Check that a majority of the voters run and reach each other on the server port. Restart missing servers with their disks
            unchanged. If a majority is permanently lost, see `holdfast operator recover`.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastquorumlost

      - alert: HoldfastFindingsMissing
        expr: |-
          up{job="holdfast"} == 1 unless health_healthy{job="holdfast"}
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the node exports no findings"
          description: >-
            The node does not export its findings, so most alerts cannot fire for it. Upgrade it to 0.6.0 or later. If its telemetry block has a
            prefix or a filter, remove that or adapt these rules.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfindingsmissing

  # Rates over several minutes, which do not affect the status. Samples are in milliseconds.
  - name: holdfast-trends
    rules:
      - alert: HoldfastSecondaryInUse
        expr: |-
          increase(storage_wal_failover_secondary_duration{job="holdfast"}[5m]) / 1e9 > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanizeDuration }} of the last five minutes on the side disk of store {{ $labels.store }}"
          description: >-
            A log failed over in the last five minutes. No write was lost. Occasional stalls are normal for network disks. Check the data disk. The
            log returns to it automatically once it is healthy. Until then, keep the engine running and the side disk attached.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastsecondaryinuse

      - alert: HoldfastFailoverFlapping
        expr: |-
          increase(storage_wal_failover_switch_count{job="holdfast"}[15m]) > 6
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log of store {{ $labels.store }} switched {{ $value | humanize }} times in 15 minutes"
          description: >-
            A disk stalled more than three times in 15 minutes. Each stall delays some writes by tens of milliseconds. Look for a periodic cause, such
            as an IOPS or burst limit, a backup or another workload. If writes regularly take more than 100 ms, use a faster disk. A higher
            storage.wal_failover.unhealthy_op_threshold only hides the stalls.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfailoverflapping

      - alert: HoldfastFsyncSlow
        expr: |-
          rate(storage_wal_fsync_latency_sum{job="holdfast"}[5m]) / rate(storage_wal_fsync_latency_count{job="holdfast"}[5m]) > 20
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: an fsync of store {{ $labels.store }} takes {{ $value | humanize }} ms on average"
          description: >-
            The mean latency of an fsync has exceeded 20 ms for ten minutes. Every write waits for one on a majority of the voters. If one node
            reports it, check its disk, its IOPS limit and what else uses it. If all do, reduce the writes or use faster disks.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastfsyncslow

      - alert: HoldfastElections
        expr: |-
          sum by (cluster, partition) (increase(kv_elected{job="holdfast"}[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}: partition {{ $labels.partition }} changed its leader {{ $value | humanize }} times in 15 minutes"
          description: >-
            A partition changed its leader more than three times in 15 minutes. Each election pauses writes for about a second. Check for a machine
            that lacks CPU time, for packet loss, and for a server whose data and side disks both stall.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastelections

      - alert: HoldfastLeaderContactSlow
        expr: |-
          rate(raft_leader_lastContact_sum{job="holdfast"}[5m])
          / rate(raft_leader_lastContact_count{job="holdfast"}[5m]) > 200
          unless on (cluster) max_over_time(health_findings{job="holdfast",kind=~"unreachable|cut_off|link_failed|no_leader"}[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the leader's last contact with its followers was {{ $value | humanize }} ms ago on average"
          description: >-
            Followers respond to the leader slowly. At 500 ms it steps down. Check for a machine that lacks CPU time, for packet loss, and for a
            server whose data and side disks both stall.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastleadercontactslow

      - alert: HoldfastRequestsFailing
        expr: |-
          sum by (cluster, node) (rate(http_requests_failed{job="holdfast",code!="501"}[5m]))
          / sum by (cluster, node) (rate(http_request_seconds_count{job="holdfast"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanizePercentage }} of the requests fail"
          description: >-
            More than 5 % of a node's requests have failed with status 500, 503 or 507 for five minutes. As in Consul, some invalid requests get 500
            too. Run `holdfast status`. If the cluster is healthy, the label kind of http_requests_failed shows which requests fail.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastrequestsfailing

      - alert: HoldfastDNSFailing
        expr: |-
          sum by (cluster, node) (rate(dns_queries{job="holdfast",result=~"servfail|dropped"}[5m]))
          / sum by (cluster, node) (rate(dns_queries{job="holdfast"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value | humanizePercentage }} of the DNS queries fail"
          description: >-
            A node has dropped more than 5 % of its DNS queries, or answered them with SERVFAIL, for five minutes. Run `holdfast status` on that node,
            and check its connection to the servers and to its recursors.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastdnsfailing

      - alert: HoldfastLogLinesDropped
        expr: |-
          increase(log_messages_dropped{job="holdfast"}[10m]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: the log sink {{ $labels.sink }} dropped {{ $value | humanize }} lines in ten minutes"
          description: >-
            A log sink did not accept lines fast enough, and the engine does not wait for it. For a file, check for a stalled or full disk; for a
            remote sink, its server. If it happens only in bursts, raise max-buffer-size in logs.yaml.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastloglinesdropped

  # The health of registered services, which is not that of the cluster.
  - name: holdfast-applications
    rules:
      - alert: HoldfastChecksCritical
        expr: |-
          checks_critical{job="holdfast"} > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.cluster }}/{{ $labels.node }}: {{ $value }} health checks are critical"
          description: >-
            Health checks of a node have been critical for ten minutes, so DNS omits their services. Run `holdfast explain` with the name of the
            service to see the failing check. The node's log names each check that becomes critical.
          runbook_url: https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/examples/monitoring/RUNBOOK.md#holdfastcheckscritical
