package server

import "github.com/varve-db/varve/server/config"

// apiFeatures lists what the server adds to /api/v1/features, under Prometheus's names.
func apiFeatures(c config.Config) map[string]map[string]bool {
	return map[string]map[string]bool{"api": {
		"admin": c.Web.EnableAdminAPI, "lifecycle": c.Web.EnableLifecycle,
		"remote_write_receiver": true, "otlp_write_receiver": true,
	}}
}
