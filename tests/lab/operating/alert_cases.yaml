# For `promtool test rules`. In each case, exactly one alert fires.
rule_files: [../../../config/kith-alerts.yaml]
tests:
  - interval: 1m
    input_series:
      - {series: 'kith_service_state{instance="a",service="db",state="down"}', values: 1x5}
      - {series: 'kith_service_state{instance="b",service="db",state="down"}', values: 1x5}
      - {series: 'kith_service_state{instance="a",service="web",state="down"}', values: 0 0 0 1 0 0}
    alert_rule_test:
      - alertname: KithServiceDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, service: db}
            exp_annotations:
              summary: No task of service db is running. Run `kith explain db`.

  - interval: 1m
    input_series:
      - {series: 'kith_service_crash_looping{service="db"}', values: 1 0 0 1 0 0 1 0 0 1 0 0 1}
      - {series: 'kith_service_crash_looping{service="web"}', values: 1 0x12}
    alert_rule_test:
      - alertname: KithServiceCrashLooping
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, service: db}
            exp_annotations:
              summary: A task of service db keeps failing. Run `kith logs db`.

  - interval: 1m
    input_series:
      - {series: 'kith_node_up{instance="a",node="pi"}', values: 0x5}
      - {series: 'kith_node_up{instance="a",node="nas"}', values: 1x5}
    alert_rule_test:
      - alertname: KithNodeDown
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: critical, node: pi}
            exp_annotations:
              summary: Node pi is unreachable, or its Docker does not answer.

  - interval: 1m
    input_series:
      - {series: 'kith_volume_copies_current{slot="db.1"}', values: 1x20}
      - {series: 'kith_volume_copies_desired{slot="db.1"}', values: 2x20}
      - {series: 'kith_volume_copies_current{slot="app.1"}', values: 2x20}
      - {series: 'kith_volume_copies_desired{slot="app.1"}', values: 2x20}
    alert_rule_test:
      - alertname: KithVolumeCopyMissing
        eval_time: 16m
        exp_alerts:
          - exp_labels: {severity: warning, slot: db.1}
            exp_annotations:
              summary: A standby copy of the data of db.1 is missing or lags. Run `kith volume ls`.

  - interval: 1m
    input_series:
      - {series: 'kith_disk_available_bytes{instance="a",use="docker"}', values: 1000000000x12}
      - {series: 'kith_disk_size_bytes{instance="a",use="docker"}', values: 32000000000x12}
      - {series: 'kith_disk_available_bytes{instance="b",use="docker"}', values: 300000000000x12}
      - {series: 'kith_disk_size_bytes{instance="b",use="docker"}', values: 8000000000000x12}
    alert_rule_test:
      - alertname: KithDiskNearlyFull
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a, use: docker}
            exp_annotations:
              summary: The docker disk of a has less than 10 % free.

  - interval: 1m
    input_series:
      - {series: 'kith_time_seconds{instance="a"}', values: 30+60x12}
      - {series: 'kith_time_seconds{instance="b"}', values: 1+60x12}
    alert_rule_test:
      - alertname: KithClockSkew
        eval_time: 11m
        exp_alerts:
          - exp_labels: {severity: warning, instance: a}
            exp_annotations:
              summary: The clock of a differs from that of Prometheus by more than 5 s.

  - interval: 1m
    input_series:
      - {series: 'kith_snapshot_last_success_time_seconds{project="old"}', values: 1x3000}
      - {series: 'kith_snapshot_last_success_time_seconds{project="fresh"}', values: 1+60x3000}
      - {series: 'kith_unattended_problem{instance="a",code="run_failed",subject="dump"}', values: 1x5}
      - {series: 'kith_unattended_problem{instance="b",code="run_failed",subject="dump"}', values: 1x5}
    alert_rule_test:
      - alertname: KithUnattendedProblem
        eval_time: 3m
        exp_alerts:
          - exp_labels: {severity: warning, code: run_failed, subject: dump}
            exp_annotations:
              summary: kith reports run_failed dump. Run `kith status`.
      - alertname: KithSnapshotOld
        eval_time: 49h
        exp_alerts:
          - exp_labels: {severity: critical, project: old}
            exp_annotations:
              summary: Project old has no good snapshot of the last two days. Run `kith status`.
