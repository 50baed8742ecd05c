# recordPastAlert in world.go repeats this alert's name, labels and "for".
name: shop
interval: 2s # so that the alert shows right after the start
rules:
  - alert: ShopErrorRateHigh
    expr: sum(rate(http_requests_total{job="shop", code="500"}[2m])) / sum(rate(http_requests_total{job="shop"}[2m])) > 0.015
    for: 5m
    labels: {severity: critical}
    annotations:
      summary: '{{ $value | humanizePercentage }} of the requests to the shop fail'
