package folders

import (
	"regexp"
	"strings"
)

// mount is a line of Linux's /proc/self/mountinfo:
//
//	36 35 98:0 /root /point rw,noatime master:1 - ext4 /dev/sda rw,errors=continue
type mount struct{ root, point, kind, source, options string }

var (
	unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	// Routers and other small machines have an overlay as their root too, which lasts.
	containerLayer = regexp.MustCompile(`upperdir=[^,]*(docker|container|/overlay2/|/snapshots/)`)
	unnamedVolume  = regexp.MustCompile(`/volumes/[0-9a-f]{64}/_data(/|$)`)
	// Some of these programs have the plain kind "fuse", and name themselves as the source.
	objectStorage = regexp.MustCompile(`^(rclone|s3fs|gcsfuse|blobfuse2?|mountpoint-s3|goofys|geesefs)$`)
)

// mountOf returns the mount on which a real path lies. Of two at one point, the later hides the earlier.
func mountOf(mountinfo, path string) (found mount) {
	for line := range strings.Lines(mountinfo) {
		before, after, _ := strings.Cut(line, " - ")
		place, system := strings.Fields(before), strings.Fields(after)
		if len(place) < 5 || len(system) == 0 {
			continue
		}
		m := mount{root: place[3], point: unescape.Replace(place[4]), kind: system[0], options: system[len(system)-1]}
		if len(system) > 2 { // The source may be empty.
			m.source = system[1]
		}
		if strings.HasPrefix(path+"/", strings.TrimSuffix(m.point, "/")+"/") && len(m.point) >= len(found.point) {
			found = m
		}
	}
	return found
}

// end says when the files of a mount are lost, or returns "" if they last.
func (m mount) end() string {
	switch {
	case m.kind == "tmpfs" || m.kind == "ramfs":
		return "is in memory (" + m.kind + "), and is lost at a reboot or with its container"
	case m.point == "/" && (m.kind == "fuse.fuse-overlayfs" || containerLayer.MatchString(m.options)):
		return "is on the container's own layer, and is lost with the container"
	case unnamedVolume.MatchString(m.root):
		return "is in an unnamed volume, which is left behind or deleted when the container is removed"
	case strings.Contains(m.root, "/kubernetes.io~empty-dir/"):
		return "is in an emptyDir volume, and is lost with the pod"
	case objectStorage.MatchString(m.fuseProgram()):
		return "is on a mount of object storage (" + m.fuseProgram() + "), which can lose files that it has not uploaded yet"
	}
	return ""
}

// fuseProgram returns the name of the program behind a FUSE mount, or "" for another mount.
func (m mount) fuseProgram() string {
	if m.kind == "fuse" {
		return m.source
	}
	_, program, _ := strings.Cut(m.kind, "fuse.")
	return program
}
