origins:
  nas.1:
    volume: {persistentVolumeClaim: {claimName: photos, readOnly: false}}
    attachAs: photos
  scans:
    volume: {nfs: {server: nas.example.com, path: /export}}
    path: scans/
  old:
    aws: {bucket: photos, endpointUrl: "http://127.0.0.1:1", usePathStyle: true, existingSecret: aws-keys}
    verifyEtags: false
buckets: [{name: photos, policy: download}]
