# What the recorded Collectors send beside the guide's file: an optional metric, and the attribute agent.
receivers:
  host_metrics:
    scrapers:
      memory:
        metrics:
          system.memory.limit: {enabled: true}
processors:
  resource:
    attributes:
      - {key: host.name, value: "${env:HOST_NAME}", action: upsert}
      - {key: agent, from_attribute: host.name, action: upsert}
