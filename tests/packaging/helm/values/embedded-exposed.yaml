# One pod exposed through an Ingress, with users, buckets, a certificate and a network policy.
fullnameOverride: objects
commonLabels: {team: storage}
commonAnnotations: {example.com/owner: storage}
domain: s3.example.com
config:
  server: {region: eu-west-1, workers: 2, trusted_proxies: [10.0.0.0/8]}
  storage: {inline_max_bytes: 32KiB}
auth: {accessKey: admin, secretKey: a-long-random-text}
buckets:
  - {name: photos, policy: none, purge: false, versioning: true, objectlocking: true}
  - {name: logs, policy: download}
users:
  - {accessKey: ann-key, secretKey: anns-secret-text, policy: ""}
  - {name: bob, accessKey: bob-key, existingSecret: bobs, existingSecretKey: key}
persistence: {size: 100Gi, storageClass: fast, accessModes: [ReadWriteOncePod], retention: {whenDeleted: Delete, whenScaled: Retain}, labels: {tier: gold}, annotations: {example.com/backup: daily}}
console: {enabled: true, hosts: [console.example.com]}
website: {enabled: true, domain: web.example.com, hosts: [www.example.org]}
certificate: {enabled: true, clusterNames: false, issuerRef: {name: letsencrypt, kind: ClusterIssuer}}
ingress: {enabled: true, className: nginx, tls: true, annotations: {nginx.ingress.kubernetes.io/proxy-body-size: "0"}}
networkPolicy:
  enabled: true
  from: [{namespaceSelector: {matchLabels: {name: ingress-nginx}}}]
  metricsFrom: [{namespaceSelector: {matchLabels: {name: monitoring}}}]
podDisruptionBudget: {enabled: true}
service: {type: LoadBalancer, loadBalancerSourceRanges: [10.0.0.0/8], externalTrafficPolicy: Local, annotations: {example.com/lb: internal}}
