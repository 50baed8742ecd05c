# Nine nodes in three shards. A drain needs the admin API.
replicas: 3
shards: 3
extraArgs: [--web.enable-admin-api]
