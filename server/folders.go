package server

import (
	"os"

	"github.com/varve-db/varve/server/config"
	"github.com/varve-db/varve/server/folders"
)

func foldersPart(n *Node) part {
	mounts, _ := os.ReadFile("/proc/self/mountinfo") // Only Linux has it.
	w := folders.Open(n.Config(), string(mounts), n.log)
	return part{name: "folders", findings: w.Findings, reload: func(c config.Config) error {
		w.Follow(c)
		return nil
	}}
}
