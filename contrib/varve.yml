# Settings of Varve. `man varve-serve` lists them all: the flag --retention.time is
# written here as retention: {time: ...}. Sections of a prometheus.yml are read too.
#
# After a change:  systemctl reload varve
# It fails for a wrong setting, which `systemctl status varve` names. The log names the settings
# that need a restart instead.

http:
  # Only this machine can connect. Set up users or tokens (docs/operating/SECURITY.md) before you
  # listen on ":7480".
  listen: 127.0.0.1:7480

# Without this setting, a new data directory keeps samples for 90 days, and one that had a longer
# retention keeps that (docs/metrics/RETENTION.md).
# retention:
#   time: 1y

# Daily backups (docs/operating/BACKUP.md). Keys for S3 go into /etc/varve/varve.env. The service can also
# write to /var/lib/varve-backups: mount another disk there, with the option nofail.
# backup:
#   to: s3://bucket/varve
#   schedule: "30 2 * * *"
#   keep: 7

# scrape_configs:
#   - job_name: node
#     static_configs:
#       - targets: ["127.0.0.1:9100"]

# Built-in alerts for hosts, and for sites and services (docs/metrics/SERVICES.md).
# rules:
#   host-alerts: true
#   service-alerts: true

# Where notifications go (docs/metrics/ALERTS.md has mail and Slack). Restart after you add this.
# It also turns on the alerts for Varve itself (docs/operating/MONITORING.md).
# alertmanager:
#   config:
#     file: /etc/varve/alertmanager.yml

# rule_files:
#   - /etc/varve/rules/*.yml
