package repair

import (
	"context"
	"os"
	"path/filepath"

	"github.com/varve-db/varve/health"
)

// Findings names the folders in which repairs have kept data that the store no longer has.
func (q *Queue) Findings(context.Context) (all []health.Finding) {
	folder := filepath.Join(q.o.Folder, outvotedFolder)
	if files, _ := os.ReadDir(folder); len(files) > 0 { // Mostly there is no folder.
		all = append(all, health.Finding{
			Part: "data", Kind: "outvoted", Severity: health.Warning,
			Text:   "The majority's data has replaced other data of this node. " + folder + " keeps that data for a week.",
			Advice: "Import what you need, and delete the directory. See docs/operating/CLUSTER-FAILURES.md#nodes-have-different-data",
		})
	}
	for _, name := range checkpointsIn(q.o.Folder) {
		all = append(all, health.Finding{
			Part: "data", Kind: "before-repair", Severity: health.Warning,
			Text:   "A repair has removed a damaged file from the store. " + filepath.Join(q.o.Folder, name) + " still has the file.",
			Advice: "Keep the directory until the cluster lacks nothing. See docs/operating/CLUSTER-DAMAGE.md#the-directory-before-repair-time",
		})
	}
	return all
}
