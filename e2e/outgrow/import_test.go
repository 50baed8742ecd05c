//go:build e2e && linux

package outgrow

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/varve-db/varve/internal/s3test"
)

const (
	complete = "lost        nothing"
	paused   = "  paused  "
	stopped  = "stopped before it fills the server's disk"
)

var gigabytes = flag.Int("gigabytes", 5, "size of the history of TestTenTimesTheDisk")

func archiveAt(endpoint string, more ...string) []string {
	return append(more, "--archive.to=s3://metrics/outgrow", "--archive.s3.endpoint="+endpoint,
		"--archive.s3.insecure", "--archive.s3.path-style", "--archive.s3.region="+s3test.Region)
}

func importOf(source []string, flags ...string) []string {
	return slices.Concat([]string{"import"}, source, flags)
}

func TestTenTimesTheDisk(t *testing.T) {
	endpoint := os.Getenv("VARVE_ARCHIVE_S3")
	if endpoint == "" || os.Getenv("AWS_ACCESS_KEY_ID") == "" || os.Getenv("AWS_SECRET_ACCESS_KEY") == "" {
		t.Skip("it needs VARVE_ARCHIVE_S3 and its keys")
	}
	s := start(t, []string{fmt.Sprint(int64(*gigabytes) * 100_000_000)}, archiveAt(endpoint)...)
	h := tracks("bulk", *gigabytes*59, 365, 36, 15*time.Second) // The last 35 days stay on the disk.
	for i := range *gigabytes * 6 {
		h = append(h, tracks(fmt.Sprint("m", i), 30, 365, 0, 5*time.Minute)...)
	}
	source := h.blocks(t)
	s.run(adminToken, importOf(source), complete, paused)
	must(t, os.RemoveAll(source[1]))
	s.run(adminToken, []string{"status"}, "days in s3://")
	s.wantSamples("", h)
	s.finish()
	n := s.Nodes[0]
	if !n.Stop(syscall.SIGTERM, 5*time.Minute) {
		t.Fatal("the server does not stop")
	}
	t.Logf("the server took %s of CPU time", n.ProcessState.UserTime()+n.ProcessState.SystemTime())
	if directory := os.Getenv("VARVE_ARCHIVE_DIR"); directory != "" {
		must(t, os.CopyFS(directory, os.DirFS(n.Folder)))
	}
}

// The windows of these sparse series are several times as large as their samples.
func TestATenantsFileInTheOrderOfSeriesWithDownsampling(t *testing.T) {
	s := start(t, []string{"96m"}, archiveAt(s3test.Loopback(t).Endpoint(), "--downsample.widths=5m,1h")...)
	h := tracks("noise", 200, 60, 40, 2*time.Minute)
	s.run(teamToken, importOf(h.bySeries(t), "--tenant=team"), complete, paused)
	s.run(adminToken, []string{"archive", "list"}, "archived")
	s.wantSamples("team", h)
	s.finish()
}

func TestAClusterWithOneSmallDisk(t *testing.T) {
	s := start(t, []string{"256m", "256m", "96m"}, archiveAt(s3test.Loopback(t).Endpoint())...)
	h := tracks("noise", 100, 60, 40, 15*time.Second)
	s.run(adminToken, importOf(h.bySeries(t)), complete, paused)
	s.run(adminToken, []string{"archive", "list"}, "archived")
	s.wantSamples("", h)
	s.finish()
}

func TestAnUnreachableBucketStopsTheImportUntilItReturns(t *testing.T) {
	bucket := s3test.Loopback(t)
	s := start(t, []string{"96m"}, archiveAt(bucket.Endpoint())...)
	h := tracks("noise", 40, 100, 40, 15*time.Second)
	command := importOf(h.blocks(t), "--state="+filepath.Join(t.TempDir(), "state"))
	bucket.Set(s3test.Faults{Away: true})
	s.run(adminToken, command, stopped, "the archive is unreachable")
	s.run(adminToken, []string{"status"}, "Due days fill the disk")
	bucket.Set(s3test.Faults{})
	s.run(adminToken, command, complete, "done before")
	s.wantSamples("", h)
	s.finish()
}

func TestWithoutAnArchiveTheImportStopsBeforeItEvictsADay(t *testing.T) {
	s := start(t, []string{"96m"}, "--retention.size=40MiB")
	stored := tracks("stored", 10, 120, 100, 15*time.Second)
	s.run(adminToken, importOf(stored.blocks(t)), complete)
	s.run(adminToken, importOf(tracks("noise", 40, 100, 40, 15*time.Second).blocks(t)), stopped, "enlarge the disk")
	s.run(adminToken, []string{"status"}, "retention.size")
	s.wantSamples("", stored)
	s.finish()
}
