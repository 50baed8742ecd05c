package main

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

// settingsFolder holds secrets, so only root and the service's group may enter it.
const settingsFolder = "/etc/varve/"

// distribution is what differs between the families of Linux.
type distribution struct {
	packager      nfpm.Packager
	useradd       string // the package that has it
	kill          string // the same, for the unit's reload
	zshCompletion string // folder
}

func (b *bundle) writeDeb(w io.Writer) error {
	return b.writePackage(w, distribution{deb.Default, "passwd", "procps", "/usr/share/zsh/vendor-completions"})
}

func (b *bundle) writeRPM(w io.Writer) error {
	return b.writePackage(w, distribution{rpm.DefaultRPM, "/usr/sbin/useradd", "/usr/bin/kill", "/usr/share/zsh/site-functions"})
}

func (b *bundle) writePackage(w io.Writer, d distribution) error {
	installed, err := b.installedFiles(d)
	if err != nil {
		return err
	}
	info := &nfpm.Info{
		Name: "varve", Version: b.version, Release: "1", Platform: b.target.os, Arch: b.target.arch,
		Section: "database", Priority: "optional", Maintainer: b.maintainer, License: license, MTime: b.date,
		Description: summary + "\nOne static binary stores samples, runs PromQL queries and serves a web UI.",
	}
	info.Depends, info.Recommends = []string{d.useradd, d.kill}, []string{"ca-certificates"}
	info.Scripts = nfpm.Scripts{
		PreInstall: "scripts/preinstall", PostInstall: "scripts/postinstall",
		PreRemove: "scripts/preremove", PostRemove: "scripts/postremove",
	}
	info.RPM.BuildHost = "localhost" // The real name would make two builds differ.
	if info.Contents, err = stage(installed, filepath.Join(b.scratch, "package")); err != nil {
		return err
	}
	return d.packager.Package(nfpm.WithDefaults(info), w)
}

// packagedUnit adapts the unit to a package. Its fixed user can be given secret files and
// can run commands on the data folder. It also lets the service start without the disk of its
// backups. A dynamic user cannot: it reaches its backups only through StateDirectory=.
var packagedUnit = strings.NewReplacer(
	"/usr/local/bin/", "/usr/bin/",
	"DynamicUser=yes\n", "",
	"ConfigurationDirectory=varve\n", "ConfigurationDirectory=varve\nConfigurationDirectoryMode=0750\n",
	"time-sync.target\n", `time-sync.target var-lib-varve\x2dbackups.mount`+"\n",
	"StateDirectory=varve varve-backups\n", `# StateDirectory= would keep the service down while a disk that is mounted here is missing.
ExecStartPre=-+/usr/bin/install -d -o varve -g varve -m 750 /var/lib/varve-backups
ReadWritePaths=-/var/lib/varve-backups
StateDirectory=varve
`)

// installedFiles returns the files of a package by their places in the system.
func (b *bundle) installedFiles(d distribution) (tree, error) {
	const documents = "/usr/share/doc/varve/"
	unit := packagedUnit.Replace(string(b.files["contrib/varve.service"].content))
	installed := tree{
		"/usr/bin/varve":                        b.files["varve"],
		settingsFolder:                          {mode: 0o750},
		"/etc/varve/varve.yml":                  b.files["contrib/varve.yml"],
		"/usr/lib/systemd/system/varve.service": plainFile([]byte(unit)),

		"/usr/share/bash-completion/completions/varve":    b.files["completion/varve.bash"],
		"/usr/share/fish/vendor_completions.d/varve.fish": b.files["completion/varve.fish"],
		d.zshCompletion + "/_varve":                       b.files["completion/_varve"],

		documents:               {mode: 0o755},
		documents + "copyright": b.files["LICENSE"],
		documents + noticesFile: b.files[noticesFile],
	}
	for name, f := range b.files {
		if page, ok := strings.CutPrefix(name, "man/"); ok {
			var compressed bytes.Buffer
			z := gzip.NewWriter(&compressed)
			_, err := z.Write(f.content)
			if err := errors.Join(err, z.Close()); err != nil {
				return nil, err
			}
			installed["/usr/share/man/man1/"+page+".gz"] = plainFile(compressed.Bytes())
		} else if strings.HasPrefix(name, "docs/") || strings.HasPrefix(name, dashboards) || strings.HasSuffix(name, ".md") {
			installed[documents+name] = f
			for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
				installed[documents+dir+"/"] = file{mode: 0o755} // rpm removes only folders that it owns.
			}
		}
	}
	return installed, nil
}

// stage writes the files below folder, where nfpm reads them, and describes them.
func stage(installed tree, folder string) (files.Contents, error) {
	var contents files.Contents
	for _, name := range installed.paths() {
		f := installed[name]
		c := &files.Content{Destination: name, FileInfo: &files.ContentFileInfo{Mode: fs.FileMode(f.mode)}}
		contents = append(contents, c)
		if name == settingsFolder {
			c.FileInfo.Group = "varve"
		}
		switch {
		case strings.HasSuffix(name, "/"):
			c.Type = files.TypeDir
			continue
		case strings.HasPrefix(name, "/etc/"):
			c.Type = files.TypeConfigNoReplace
		}
		c.Source = filepath.Join(folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(c.Source), 0o755), os.WriteFile(c.Source, f.content, 0o600)); err != nil {
			return nil, err
		}
	}
	return contents, nil
}
