# Example Prometheus alert rules for kith. See docs/operations/monitoring.md.
#
# They expect every agent to be scraped by a job named kith. Each agent reports the whole cluster,
# so the rules on services and nodes merge the agents' views into one alert.
groups:
  - name: kith
    rules:
      - alert: KithServiceDown
        expr: max by (service) (kith_service_state{state="down"}) == 1
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No task of service {{ $labels.service }} is running. Run `kith explain {{ $labels.service }}`.

      - alert: KithServiceDegraded
        expr: max by (service) (kith_service_state{state="degraded"}) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Service {{ $labels.service }} has failing or waiting tasks. Run `kith explain {{ $labels.service }}`.

      # A task in a crash loop alternates between running and down, which resets the two rules above.
      - alert: KithServiceCrashLooping
        expr: max by (service) (max_over_time(kith_service_crash_looping[5m])) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: A task of service {{ $labels.service }} keeps failing. Run `kith logs {{ $labels.service }}`.

      - alert: KithNodeDown
        expr: min by (node) (kith_node_up) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: Node {{ $labels.node }} is unreachable, or its Docker does not answer.

      - alert: KithAgentNotScraped
        expr: up{job="kith"} == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The agent at {{ $labels.instance }} does not answer Prometheus.

      - alert: KithVolumeCopyMissing
        expr: min by (slot) (kith_volume_copies_current) < max by (slot) (kith_volume_copies_desired)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: A standby copy of the data of {{ $labels.slot }} is missing or lags. Run `kith volume ls`.

      - alert: KithUnattendedProblem
        expr: max by (code, subject) (kith_unattended_problem) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: kith reports {{ $labels.code }} {{ $labels.subject }}. Run `kith status`.

      # The next two do not rely on kith's own scheduler. Fit their ages to your schedules.
      - alert: KithSnapshotOld
        expr: time() - max by (project) (kith_snapshot_last_success_time_seconds) > 86400
        for: 1d
        labels: {severity: critical}
        annotations:
          summary: Project {{ $labels.project }} has no good snapshot of the last two days. Run `kith status`.

      - alert: KithScheduledRunOld
        expr: time() - max by (service) (kith_schedule_last_success_time_seconds > 0) > 32 * 86400
        labels: {severity: warning}
        annotations:
          summary: No run of service {{ $labels.service }} has succeeded for a month. Run `kith status`.

      - alert: KithDiskNearlyFull
        expr: kith_disk_available_bytes / kith_disk_size_bytes < 0.1 and kith_disk_available_bytes < 10e9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The {{ $labels.use }} disk of {{ $labels.instance }} has less than 10 % free.

      - alert: KithClockSkew
        expr: abs(kith_time_seconds - timestamp(kith_time_seconds)) > 5
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The clock of {{ $labels.instance }} differs from that of Prometheus by more than 5 s.

      - alert: KithMixedVersions
        expr: max(kith_cluster_versions) > 1
        for: 1d
        labels: {severity: info}
        annotations:
          summary: The hosts run different versions of kith. Run `kith node ls`.

      - alert: KithWarnings
        expr: kith_warnings > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The agent at {{ $labels.instance }} has warnings. Run `kith status` there.
