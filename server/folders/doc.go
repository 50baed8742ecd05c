// Package folders says where the data really lies: when a flag overrules the user's folder, and when a
// folder ends with its container or at a reboot.
//
// Above: server. Below: server/config and health.
// Concurrency: all methods may be called together.
// Read folders.go first, then mounts.go.
package folders
