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

retention:
  time: 90d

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

# Built-in alerts for hosts, for sites and services, and for Varve itself (docs/metrics/SERVICES.md).
# rules:
#   host-alerts: true
#   service-alerts: true
#   own-alerts: true

# Where notifications go (docs/metrics/ALERTS.md has mail and Slack). Restart after you add this.
# alertmanager:
#   config:
#     file: /etc/varve/alertmanager.yml

# rule_files:
#   - /etc/varve/rules/*.yml
