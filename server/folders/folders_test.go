//go:build unix

package folders

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/varve-db/varve/health"
	"github.com/varve-db/varve/server/config"
)

var container = `700 600 0:50 / / rw master:1 - overlay overlay rw,lowerdir=/l,upperdir=/var/lib/docker/overlay2/ab/diff,workdir=/w
701 700 8:1 /var/lib/docker/volumes/` + strings.Repeat("3f", 32) + `/_data /unnamed rw - ext4 /dev/sda1 rw
702 700 8:1 /var/lib/docker/volumes/varve/_data /my\040data rw - ext4 /dev/sda1 rw
703 700 0:51 / /memory rw - tmpfs tmpfs rw
704 700 8:1 /var/lib/kubelet/pods/1/volumes/kubernetes.io~empty-dir/data /pod rw - ext4 /dev/sda1 rw
705 700 0:52 / /hidden rw - tmpfs tmpfs rw
706 705 8:1 /srv /hidden rw - ext4 /dev/sda1 rw
707 700 0:53 / /bucket rw - fuse.rclone remote:metrics rw
708 700 0:54 / /amazon rw - fuse mountpoint-s3 rw
709 700 0:55 / /share rw - fuse.glusterfs rclone rw
`

func TestFoldersThatEnd(t *testing.T) {
	for folder, want := range map[string]string{
		"/unnamed/a": "unnamed volume", "/my data": "", "/my data2": "own layer", "/memory": "reboot", "/pod": "the pod",
		"/hidden/a": "", "s3://bucket": "", "/bucket/a": "object storage (rclone)", "/amazon": "(mountpoint-s3)", "/share": "",
	} {
		c := config.Defaults()
		c.Storage.Path, c.Backup.To = folder, folder
		var log strings.Builder
		found := Open(c, container, slog.New(slog.NewTextHandler(&log, nil))).Findings(t.Context())
		if want == "" && len(found) > 0 || want != "" && (len(found) != 2 || !strings.Contains(log.String(), want)) {
			t.Errorf("%s: %v, want %q; the log: %s", folder, found, want, &log)
		}
		for _, f := range found {
			if f.Severity != health.OK || !strings.Contains(f.Text, want) {
				t.Errorf("%s: %+v", folder, f)
			}
		}
	}
}

func TestOverruledSettings(t *testing.T) {
	c, err := config.Load(config.Sources{
		Args:     []string{"--config.file=varve.yml", "--storage.path=/data", "--retention.time=2d", "--backup.to=/b"},
		Env:      []string{"VARVE_STORAGE_PATH=/mine", "VARVE_RETENTION_TIME=48h"},
		ReadFile: func(string) ([]byte, error) { return []byte("storage: {path: /data/}\nbackup: {to: /secret}\n"), nil },
	})
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	w := Open(c, "", slog.New(slog.NewTextHandler(&log, nil)))
	w.Follow(c)
	if text := log.String(); strings.Count(text, "is overruled") != 2 || !strings.Contains(text, "varve.yml:2") || strings.Contains(text, "secret") {
		t.Errorf("the log: %s", text)
	}
}

func FuzzMountOf(f *testing.F) {
	f.Add(container, "/pod/a")
	f.Fuzz(func(t *testing.T, mountinfo, path string) {
		if m := mountOf(mountinfo, path); !strings.HasPrefix(path+"/", m.point) {
			t.Errorf("%q does not lie on %+v", path, m)
		}
	})
}
