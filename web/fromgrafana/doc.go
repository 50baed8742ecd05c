// Package fromgrafana converts the JSON of a Grafana dashboard into a saved view, and reports what differs.
//
// Above: server, which serves it at /api/v1/import/grafana for the web UI and for varve import grafana. Below: web/views.
// Concurrency: Convert may run concurrently. The conversions of a Handler take turns.
// Invariants: each panel is counted as kept, changed or left out. A panel whose numbers may differ from
// Grafana's is never counted as kept, and carries a note. The work is linear in the size of the file.
// Read convert.go first, then panel.go.
package fromgrafana
