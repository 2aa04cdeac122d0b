# The server terminates TLS itself, behind a Gateway.
domain: s3.example.com, objects.example.com
tls: {enabled: true}
certificate: {enabled: true, issuerRef: {name: ca, kind: Issuer, group: cert-manager.io}, dnsNames: [s3.internal], duration: 2160h, renewBefore: 360h}
console: {enabled: true, port: 9443, hosts: [s3-console.example.com]}
website: {enabled: true, hosts: [www.example.com]}
grpc: {enabled: true}
httpRoute: {enabled: true, parentRefs: [{name: public, namespace: gateways, sectionName: https}]}
metrics:
  port: 0
  podMonitor: {enabled: true, labels: {release: prometheus}}
service: {listenAddress: "::", port: 443, ipFamilyPolicy: PreferDualStack}
storage: {backend: sqlite}
