# Metrics scraped through the Prometheus operator with a token, with alerts and a dashboard.
metrics:
  existingSecret: scraper
  serviceMonitor: {enabled: true, interval: 15s, scrapeTimeout: 10s, labels: {release: prometheus}, metricRelabelings: [{sourceLabels: [bucket], regex: tmp-.*, action: drop}]}
  prometheusRule:
    enabled: true
    labels: {release: prometheus}
    extraGroups: [{name: ours, rules: [{alert: TooManyBuckets, expr: bleepstore_buckets_total > 1000, labels: {severity: warning}}]}]
  dashboard: {enabled: true, annotations: {grafana_folder: Storage}, namespace: grafana}
