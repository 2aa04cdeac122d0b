# The load test is enabled.
auth: {accessKey: admin, secretKey: a-long-random-text}
loadtest:
  enabled: true
  users: 4
  spawnRate: 4
  runTime: 3s
  scenarios: [Mixed, ListHeavy]
  extraArgs: [--keys, "200", --seed, "7"]
