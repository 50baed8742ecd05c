package server

import (
	"os"

	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/folders"
	"github.com/varve-db/varve/server/part"
)

func foldersPart(n *Node) part.Part {
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // Only Linux has it.
	if n.options.Demo {
		mounts = nil // Its data is meant to be temporary, so a /tmp in memory deserves no warning.
	}
	w := folders.Open(n.Config(), string(mounts), n.log)
	return part.Part{Name: "folders", Findings: w.Findings, Reload: func(c config.Config) error {
		w.Follow(c)
		return nil
	}}
}
