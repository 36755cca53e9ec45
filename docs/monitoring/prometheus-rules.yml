# Alert rules for a Prometheus that scrapes /metrics of every pingd process. The monitor
# raises the same alerts without Prometheus (see pingd_alert, the last rule). These rules
# are for users of Alertmanager, and for clusters without a monitor.
groups:
  - name: pingd-store
    rules:
      - alert: PingdNoLeader
        expr: max(pingd_raft_has_leader) == 0
        for: 5s
        labels: {severity: critical}
        annotations: {summary: "the stores have no leader: no writes, no reads"}
      - alert: PingdLeaderFlapping
        expr: sum by (job) (increase(pingd_raft_failovers_total[10m])) > 3
        labels: {severity: warning}
        annotations: {summary: "{{ $value | humanize }} failovers in 10 minutes"}
      - alert: PingdQuorumAtRisk
        expr: count by (job) (pingd_raft_has_leader == 1) - floor(max by (job) (pingd_raft_voters) / 2) - 1 < 1 and on (job) max by (job) (pingd_raft_voters) > 1
        for: 10s
        labels: {severity: warning}
        annotations: {summary: "no further store may fail"}
      - alert: PingdFollowerLags
        expr: max by (peer) (pingd_raft_peer_lag_entries) > 10000
        for: 30s
        labels: {severity: warning}
        annotations: {summary: "store {{ $labels.peer }} is {{ $value }} entries behind"}
      - alert: PingdStoreRefusesWrites
        expr: pingd_raft_refuses_writes == 1
        labels: {severity: critical}
        annotations: {summary: "store {{ $labels.instance }} refuses writes: its memory or disk is full"}
      - alert: PingdEtcdQuota
        expr: max by (job) (pingd_etcd_data_bytes / pingd_etcd_quota_bytes) > 0.8
        labels: {severity: warning}
        annotations: {summary: "the etcd keys use {{ $value | humanizePercentage }} of their quota"}
      - alert: PingdStoresDisagree
        expr: pingd_raft_consistency{state="disputed"} == 1
        labels: {severity: critical}
        annotations: {summary: "the data of store {{ $labels.instance }} differs from another store's, and no majority agrees: run pingd check --cluster"}
      - alert: PingdStoreDiverged
        expr: pingd_raft_consistency{state=~"diverged|rebuilding"} == 1
        labels: {severity: critical}
        annotations: {summary: "the data of store {{ $labels.instance }} differs from the majority's: it rebuilds itself"}
      - alert: PingdStoreRebuilt
        expr: time() - pingd_raft_rebuilt_timestamp_seconds < 86400
        labels: {severity: warning}
        annotations: {summary: "the data of store {{ $labels.instance }} had diverged, and was rebuilt within the last day"}
      - alert: PingdSlowSync
        expr: histogram_quantile(0.99, sum by (le, instance) (rate(pingd_raft_fsync_duration_seconds_bucket[1m]))) > 0.1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "log syncs of {{ $labels.instance }} take {{ $value | humanizeDuration }} (p99)"}
  - name: pingd-proxy
    rules:
      - alert: PingdBackendDown
        expr: max by (service, backend) (pingd_proxy_backend_up) == 0
        for: 3s
        labels: {severity: warning}
        annotations: {summary: "backend {{ $labels.backend }} of {{ $labels.service }} is down"}
      - alert: PingdAllBackendsDown
        expr: max by (service) (pingd_proxy_backend_up) == 0
        for: 1s
        labels: {severity: critical}
        annotations: {summary: "no backend of {{ $labels.service }} is up"}
      - alert: PingdErrors
        expr: sum(rate(pingd_proxy_requests_total{code="5xx"}[1m])) / sum(rate(pingd_proxy_requests_total[1m])) > 0.01
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "{{ $value | humanizePercentage }} of requests are answered 5xx"}
      - alert: PingdSlowRequests
        expr: histogram_quantile(0.99, sum by (le) (rate(pingd_proxy_request_duration_seconds_bucket[1m]))) > 1
        for: 1m
        labels: {severity: warning}
        annotations: {summary: "requests take {{ $value | humanizeDuration }} (p99)"}
      - alert: PingdConnectionsNearLimit
        expr: pingd_proxy_connections / pingd_proxy_connections_limit > 0.9
        for: 10s
        labels: {severity: warning}
        annotations: {summary: "proxy {{ $labels.instance }} uses {{ $value | humanizePercentage }} of its connections"}
  - name: pingd-monitor
    rules:
      - alert: PingdHistoryFails
        expr: increase(pingd_monitor_history_failures_total[10m]) > 0
        labels: {severity: warning}
        annotations: {summary: "the monitor at {{ $labels.instance }} cannot write its history"}
      - alert: PingdMonitorRaised
        expr: max by (rule, subject, severity) (pingd_alert) == 1
        labels: {severity: "{{ $labels.severity }}"}
        annotations: {summary: "{{ $labels.rule }} {{ $labels.subject }}"}
