rule_files: [../../../deploy/helm/kvorum/rules/kvorum.rules.yaml]
evaluation_interval: 5m

tests:
  - name: "KvorumCertificateEnds: three weeks and one week before expiry"
    interval: 5m
    input_series:
      - series: 'kvorum_certificate_left_seconds{job="kv", instance="n1", use="clients"}'
        values: 1900800x24 1728000x36 518400x24
    alert_rule_test:
      - alertname: KvorumCertificateEnds
        eval_time: 2h
        exp_alerts: []
      - alertname: KvorumCertificateEnds
        eval_time: 4h
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, use: clients, severity: warning}
            exp_annotations:
              summary: "n1 of kv: the certificate for clients expires in 20d 0h 0m 0s"
              description: "The certificate that n1 presents to clients, or its CA certificate, expires in 20d 0h 0m 0s and has not been renewed. After it expires, new connections fail."
              runbook_url: "docs/runbooks/certificates.md"
      - alertname: KvorumCertificateEnds
        eval_time: 390m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, use: clients, severity: warning}
            exp_annotations:
              summary: "n1 of kv: the certificate for clients expires in 6d 0h 0m 0s"
              description: "The certificate that n1 presents to clients, or its CA certificate, expires in 6d 0h 0m 0s and has not been renewed. After it expires, new connections fail."
              runbook_url: "docs/runbooks/certificates.md"
          - exp_labels: {instance: n1, job: kv, use: clients, severity: critical}
            exp_annotations:
              summary: "n1 of kv: the certificate for clients expires in 6d 0h 0m 0s"
              description: "The certificate that n1 presents to clients, or its CA certificate, expires in 6d 0h 0m 0s and has not been renewed. After it expires, new connections fail."
              runbook_url: "docs/runbooks/certificates.md"

  - name: "KvorumCertificateEnds: an 8-hour certificate is renewed in its last third, until renewal stops"
    interval: 5m
    input_series:
      - series: 'kvorum_certificate_lifetime_seconds{job="kv", instance="n1", use="peers"}'
        values: 28800x150
      - series: 'kvorum_certificate_left_seconds{job="kv", instance="n1", use="peers"}'
        values: 28800-300x63 28800-300x86
    alert_rule_test:
      - alertname: KvorumCertificateEnds
        eval_time: 315m
        exp_alerts: []
      - alertname: KvorumCertificateEnds
        eval_time: 680m
        exp_alerts: []
      - alertname: KvorumCertificateEnds
        eval_time: 750m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, use: peers, severity: warning}
            exp_annotations:
              summary: "n1 of kv: the certificate for peers expires in 50m 0s"
              description: "The certificate that n1 presents to peers, or its CA certificate, expires in 50m 0s and has not been renewed. After it expires, new connections fail."
              runbook_url: "docs/runbooks/certificates.md"

  - name: "KvorumCertificateEnds: a 90-day certificate uses the fixed thresholds"
    interval: 5m
    input_series:
      - series: 'kvorum_certificate_lifetime_seconds{job="kv", instance="n1", use="clients"}'
        values: 7776000x24
      - series: 'kvorum_certificate_left_seconds{job="kv", instance="n1", use="clients"}'
        values: 1810800x24
    alert_rule_test:
      - alertname: KvorumCertificateEnds
        eval_time: 2h
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, use: clients, severity: warning}
            exp_annotations:
              summary: "n1 of kv: the certificate for clients expires in 20d 23h 0m 0s"
              description: "The certificate that n1 presents to clients, or its CA certificate, expires in 20d 23h 0m 0s and has not been renewed. After it expires, new connections fail."
              runbook_url: "docs/runbooks/certificates.md"

  - name: "KvorumCertificateRefused: a mismatched key pair alerts, a half-written one does not"
    interval: 30s
    input_series:
      - series: 'kvorum_certificate_reload_failures_total{job="kv", instance="n1", use="clients"}'
        values: 0x10 0+3x60
      - series: 'kvorum_certificate_reload_failures_total{job="kv", instance="n2", use="clients"}'
        values: 0x10 1x60
    alert_rule_test:
      - alertname: KvorumCertificateRefused
        eval_time: 10m
        exp_alerts: []
      - alertname: KvorumCertificateRefused
        eval_time: 15m
        exp_alerts:
          - exp_labels: {instance: n1, job: kv, use: clients, severity: warning}
            exp_annotations:
              summary: "n1 of kv cannot load the new certificate for clients"
              description: "n1 found new certificate files for clients, but they are invalid. It uses the previous certificate until that expires."
              runbook_url: "docs/runbooks/certificates.md"

  - name: "KvorumCredentialExpires: one alert per user, which becomes critical in the last week but not on the first day"
    interval: 5m
    input_series:
      - series: 'kvorum_token_expires_in_seconds{job="kv", instance="n1", user="shop", lifetime="long"}'
        values: 1728000x300 518400x24
      - series: 'kvorum_token_expires_in_seconds{job="kv", instance="n2", user="shop", lifetime="long"}'
        values: 1728000x300 518400x24
      - series: 'kvorum_client_certificate_expires_in_seconds{job="kv", instance="n1", user="ann", lifetime="long"}'
        values: 172800x324
      - series: 'kvorum_token_expires_in_seconds{job="kv", instance="n1", user="ci", lifetime="short"}'
        values: 600x324
    alert_rule_test:
      - alertname: KvorumCredentialExpires
        eval_time: 10m
        exp_alerts: []
      - alertname: KvorumCredentialExpires
        eval_time: 23h
        exp_alerts:
          - exp_labels: {job: kv, user: shop, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user shop expires in 20d 0h 0m 0s"
              description: "An API token or client certificate of shop is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: ann, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user ann expires in 2d 0h 0m 0s"
              description: "An API token or client certificate of ann is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
      - alertname: KvorumCredentialExpires
        eval_time: 25h
        exp_alerts:
          - exp_labels: {job: kv, user: shop, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user shop expires in 20d 0h 0m 0s"
              description: "An API token or client certificate of shop is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: ann, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user ann expires in 2d 0h 0m 0s"
              description: "An API token or client certificate of ann is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: ann, severity: critical}
            exp_annotations:
              summary: "kv: a credential of user ann expires in 2d 0h 0m 0s"
              description: "An API token or client certificate of ann is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
      - alertname: KvorumCredentialExpires
        eval_time: 26h
        exp_alerts:
          - exp_labels: {job: kv, user: shop, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user shop expires in 6d 0h 0m 0s"
              description: "An API token or client certificate of shop is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: shop, severity: critical}
            exp_annotations:
              summary: "kv: a credential of user shop expires in 6d 0h 0m 0s"
              description: "An API token or client certificate of shop is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: ann, severity: warning}
            exp_annotations:
              summary: "kv: a credential of user ann expires in 2d 0h 0m 0s"
              description: "An API token or client certificate of ann is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
          - exp_labels: {job: kv, user: ann, severity: critical}
            exp_annotations:
              summary: "kv: a credential of user ann expires in 2d 0h 0m 0s"
              description: "An API token or client certificate of ann is in use. After it expires, the requests and watches of its clients fail. `kvorum status` names it."
              runbook_url: "docs/runbooks/credentials.md"
