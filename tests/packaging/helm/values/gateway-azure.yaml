# Azure Storage, accessed with the pod's identity.
mode: gateway
storage:
  backend: azure
  azure: {container: our-objects, account: ours, useManagedIdentity: true}
service: {listenAddress: "::"}
serviceAccount: {name: objects, annotations: {azure.workload.identity/client-id: some-id}}
