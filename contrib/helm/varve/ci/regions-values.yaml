# Three nodes that are the region eu, with one peer.
replicas: 3
region:
  name: eu
  peers: [us=varve.us.example]
  existingSecret: regions
