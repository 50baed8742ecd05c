package main

import (
	"bytes"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/varve-db/varve/contrib/release/notices"
)

// bundle is all that a release ships for one target.
type bundle struct {
	*release
	target target
	files  tree // laid out as in the archive
	info   *buildinfo.BuildInfo
}

// assemble compiles a target and puts its files beside the shared ones.
func (r *release) assemble(ctx context.Context, t target, shared tree) (*bundle, error) {
	path, err := r.compile(ctx, t)
	if err != nil {
		return nil, err
	}
	binary, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	b := &bundle{release: r, target: t, files: maps.Clone(shared)}
	if b.info, err = buildinfo.Read(bytes.NewReader(binary)); err != nil {
		return nil, err
	}
	licenses, err := notices.Collect(ctx, repository, r.tags, t.environment())
	if err != nil {
		return nil, err
	}
	b.files[t.binaryName()] = file{content: binary, mode: 0o755}
	b.files[noticesFile] = plainFile(licenses)
	return b, nil
}

func (b *bundle) name() string {
	return fmt.Sprintf("varve_%s_%s_%s", b.version, b.target.os, b.target.arch)
}

func (b *bundle) writeArchive(w io.Writer) error {
	return b.files.writeTarGzip(w, b.name()+"/", b.date)
}

// compile builds a static binary with the flags of make build, and returns its path.
func (r *release) compile(ctx context.Context, t target) (string, error) {
	path := filepath.Join(r.scratch, t.os+"_"+t.arch, t.binaryName())
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	if _, err := fmt.Fprintln(r.log, "compiling", t); err != nil {
		return "", err
	}
	linker := fmt.Sprintf("-s -w -X main.version=%s -X main.buildDate=%s", r.described, r.date.Format(time.RFC3339))
	_, err := output(ctx, t.environment(), "go", "build", "-trimpath", "-tags", r.tags, "-ldflags", linker, "-o", path, mainPackage)
	return path, err
}

// dashboards has the same path in the repository and in a release, so the manual's links work in both.
const dashboards = "web/grafana/dashboards"

// sharedFiles returns the files that all targets ship. The host's binary writes man pages
// and completion.
func (r *release) sharedFiles(ctx context.Context, binary string) (tree, error) {
	files := tree{}
	for _, name := range []string{"LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md", "contrib/varve.service", "contrib/varve.yml"} {
		content, err := os.ReadFile(filepath.Join(repository, name))
		if err != nil {
			return nil, err
		}
		files[name] = plainFile(content)
	}
	for shell, name := range map[string]string{"bash": "varve.bash", "zsh": "_varve", "fish": "varve.fish", "powershell": "varve.ps1"} {
		script, err := output(ctx, nil, binary, "completion", shell)
		if err != nil {
			return nil, err
		}
		files["completion/"+name] = plainFile(script)
	}
	pages := filepath.Join(r.scratch, "man")
	if _, err := output(ctx, nil, binary, "man", pages); err != nil {
		return nil, err
	}
	return files, errors.Join(files.addFolder("man", pages), files.addFolder("docs", filepath.Join(repository, "docs")),
		files.addFolder(dashboards, filepath.Join(repository, dashboards)))
}

// output runs a program in the repository's root and returns what it printed.
func output(ctx context.Context, environment []string, program string, args ...string) ([]byte, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir, cmd.Stderr = repository, &stderr
	cmd.Env = append(cmd.Environ(), environment...)
	out, err := cmd.Output()
	if err != nil {
		return out, fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return out, nil
}
