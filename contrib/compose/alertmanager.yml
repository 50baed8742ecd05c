# Alerts are shown and can be silenced, but reach nobody. Add a receiver as in Alertmanager's file.
route:
  receiver: nobody
receivers:
  - name: nobody
