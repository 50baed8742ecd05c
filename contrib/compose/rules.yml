groups:
  - name: example
    rules:
      - record: instance:node_memory_used:ratio
        expr: 1 - node_memory_MemAvailable_bytes / node_memory_MemTotal_bytes
      - alert: MemoryInUse
        expr: instance:node_memory_used:ratio > 0
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its memory"
          description: This example always fires. Raise its threshold to 0.9 in contrib/compose/rules.yml.
