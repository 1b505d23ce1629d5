rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 1m

tests:
  - name: "KvorumStoreFull: full for a minute"
    interval: 1m
    input_series:
      - series: 'kvorum_store_is_full{job="kv", instance="n1"}'
        values: 1x10
      - series: 'kvorum_store_is_full{job="kv", instance="n2"}'
        values: 1x10
      - series: 'kvorum_store_is_full{job="kv", instance="n3"}'
        values: 1x10
    alert_rule_test:
      - alertname: KvorumStoreFull
        eval_time: 30s
        exp_alerts: []
      - alertname: KvorumStoreFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: the store is full and rejects writes"
              description: "kv returns 507 for writes that need space. Deletes still work. Writes resume when 10% of the quota is free and no etcd NOSPACE alarm is active. Retention budgets count in full, and deleting keys does not free them: kvorum status shows the reserved bytes."
              runbook_url: "docs/runbooks/store-quota.md"

  - name: "KvorumSettingsRejected: one alert for the application that rejects"
    interval: 1m
    input_series:
      - series: 'kvorum_settings_rejections{job="kv", instance="n1", prefix="pay/", application="pay"}'
        values: 1x10
      - series: 'kvorum_settings_rejections{job="kv", instance="n2", prefix="pay/", application="pay"}'
        values: 1x10
      - series: 'kvorum_settings_rejections{job="kv", instance="n1", prefix="pay/", application="web"}'
        values: 0x10
    alert_rule_test:
      - alertname: KvorumSettingsRejected
        eval_time: 4m
        exp_alerts: []
      - alertname: KvorumSettingsRejected
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, prefix: pay/, application: pay, severity: warning}
            exp_annotations:
              summary: "kv: pay rejects the settings below pay/"
              description: "pay keeps its last valid settings, and ignores every change below pay/ until that is fixed. kvorum status names the cause."
              runbook_url: "docs/runbooks/rejected-settings.md"

  - name: "KvorumMirrorStuck: one alert for the instances of all nodes, without those that only reject"
    interval: 1m
    input_series:
      - series: 'kvorum_mirror_problems{job="kv", instance="n1", prefix="pay/", application="pay v1", state="reloadFails"}'
        values: 1x15
      - series: 'kvorum_mirror_problems{job="kv", instance="n2", prefix="pay/", application="pay v1", state="silent"}'
        values: 2x15
      - series: 'kvorum_mirror_problems{job="kv", instance="n2", prefix="pay/", application="web v1", state="rejects"}'
        values: 1x15
    alert_rule_test:
      - alertname: KvorumMirrorStuck
        eval_time: 9m
        exp_alerts: []
      - alertname: KvorumMirrorStuck
        eval_time: 10m
        exp_alerts:
          - exp_labels: {job: kv, prefix: pay/, application: pay v1, severity: warning}
            exp_annotations:
              summary: "kv: 3 instances of pay v1 lack the settings below pay/"
              description: "These instances of pay v1 are stuck or stale, and run with older settings. kvorum mirrors pay/ names their hosts and the reason."
              runbook_url: "docs/runbooks/stuck-mirror.md"

  - name: "KvorumStoreQuotaLow: 91 % used; no alert without a quota"
    interval: 1m
    input_series:
      - series: 'kvorum_store_bytes{job="kv", instance="n1"}'
        values: 91x30
      - series: 'kvorum_store_quota_bytes{job="kv", instance="n1"}'
        values: 100x30
      - series: 'kvorum_store_bytes{job="free", instance="f1"}'
        values: 91x30
      - series: 'kvorum_store_quota_bytes{job="free", instance="f1"}'
        values: 0x30
    alert_rule_test:
      - alertname: KvorumStoreQuotaLow
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumStoreQuotaLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: 91% of the quota is used"
              description: "The store of kv uses 91% of QUOTA_BYTES. Writes are rejected when the quota is reached. Retention budgets count in full: kvorum status shows the reserved bytes."
              runbook_url: "docs/runbooks/store-quota.md"

  - name: "KvorumStoreFillsUp: 51 % and 10 % an hour more"
    interval: 1m
    input_series:
      - series: 'kvorum_store_bytes{job="kv", instance="n1"}'
        values: 5100+10x300
      - series: 'kvorum_store_quota_bytes{job="kv", instance="n1"}'
        values: 10000x300
    alert_rule_test:
      - alertname: KvorumStoreFillsUp
        eval_time: 1h
        exp_alerts: []
      - alertname: KvorumStoreFillsUp
        eval_time: 1h1m
        exp_alerts:
          - exp_labels: {job: kv, severity: warning}
            exp_annotations:
              summary: "kv: the store will reach its quota within 12 hours"
              description: "kv uses 57.1% of its quota. At the growth rate of both the last 6 hours and the last 30 minutes, it will be full within 12 hours."
              runbook_url: "docs/runbooks/store-quota.md"

  - name: "KvorumStoreFull: names the largest folder of its own cluster"
    interval: 1m
    input_series:
      - series: 'kvorum_store_is_full{job="kv", instance="n1"}'
        values: 1x10
      - series: 'kvorum_folder_bytes{job="kv", instance="n1", prefix="shop/"}'
        values: 1024x10
      - series: 'kvorum_folder_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 83886080x10
      - series: 'kvorum_folder_bytes{namespace="other", job="kv", instance="n1", prefix="logs/"}'
        values: 900000000x10
    alert_rule_test:
      - alertname: KvorumStoreFull
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: kv, severity: critical}
            exp_annotations:
              summary: "kv: the store is full and rejects writes"
              description: "kv returns 507 for writes that need space. Deletes still work. Writes resume when 10% of the quota is free and no etcd NOSPACE alarm is active. Retention budgets count in full, and deleting keys does not free them: kvorum status shows the reserved bytes. The largest folder is search/, with 80MiB. Other folders can still use the reserve."
              runbook_url: "docs/runbooks/store-quota.md"

  - name: "KvorumPrefixQuotaLow: the locks use 90 %"
    interval: 1m
    input_series:
      - series: 'kvorum_prefix_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 10x30
      - series: 'kvorum_prefix_lock_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 90x30
      - series: 'kvorum_prefix_quota_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 100x30
    alert_rule_test:
      - alertname: KvorumPrefixQuotaLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, prefix: search/, severity: warning}
            exp_annotations:
              summary: "kv: search/ uses 90% of its quota"
              description: "Writes to search/ that would exceed its quota get 507. Other prefixes are not affected."
              runbook_url: "docs/runbooks/prefix-quota.md"

  - name: "KvorumPrefixQuotaLow: 80 % used; no alert at 79 %, or without a quota"
    interval: 1m
    input_series:
      - series: 'kvorum_prefix_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 80x30
      - series: 'kvorum_prefix_quota_bytes{job="kv", instance="n1", prefix="search/"}'
        values: 100x30
      - series: 'kvorum_prefix_bytes{job="kv", instance="n1", prefix="shop/"}'
        values: 79x30
      - series: 'kvorum_prefix_quota_bytes{job="kv", instance="n1", prefix="shop/"}'
        values: 100x30
      - series: 'kvorum_prefix_bytes{job="kv", instance="n1", prefix="settings/"}'
        values: 500x30
    alert_rule_test:
      - alertname: KvorumPrefixQuotaLow
        eval_time: 4m30s
        exp_alerts: []
      - alertname: KvorumPrefixQuotaLow
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: kv, prefix: search/, severity: warning}
            exp_annotations:
              summary: "kv: search/ uses 80% of its quota"
              description: "Writes to search/ that would exceed its quota get 507. Other prefixes are not affected."
              runbook_url: "docs/runbooks/prefix-quota.md"
