# Google Cloud Storage, accessed with a service account's key file, and explicit egress rules.
mode: gateway
storage:
  backend: gcp
  gcp: {bucket: our-objects, existingSecret: gcp-account}
networkPolicy: {enabled: true, egress: [{ports: [{port: 443, protocol: TCP}]}]}
persistence: {storageClass: "-"}
global: {storageClass: ignored, imageRegistry: registry.example.com, imagePullSecrets: [registry, {name: other}]}
