// Command release builds all files of a release: archives, packages, images, the Helm
// chart, the alerts, lists of components and checksums. It needs only Go; make release runs it.
//
// It is a module of its own, so the product does not depend on its packaging.
// Read main.go first; each kind of artifact has a file.
package main

import (
	"context"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strings"
	"time"
)

const (
	summary = "Database for metrics, keys and documents in one binary"
	license = "Apache-2.0"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, os.Args[1:], os.Stdout)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "release:", err)
		os.Exit(1)
	}
}

// release is one run of this command.
type release struct {
	described  string    // what binaries report: the tag, or else version
	version    string    // the semantic version of files and packages
	date       time.Time // of every file, so that two runs give the same bytes
	tags       string
	maintainer string
	out        string
	scratch    string
	log        io.Writer
	checksums  []byte // a line for each file written so far
}

func run(ctx context.Context, args []string, log io.Writer) error {
	r := release{log: log}
	flags := flag.NewFlagSet("release", flag.ContinueOnError)
	flags.StringVar(&r.described, "version", "development", "version, such as v1.2.0, or the output of git describe")
	flags.StringVar(&r.tags, "tags", "sd_all", "build tags")
	flags.StringVar(&r.maintainer, "maintainer", "The Varve authors", "maintainer of the packages")
	flags.StringVar(&r.out, "out", filepath.Join(repository, "dist"), "folder for the files")
	date := flags.String("date", "", "time of the commit, as in RFC 3339 (default now)")
	list := flags.String("targets", allTargets, "systems to build for")
	if err := flags.Parse(args); err != nil {
		return err
	}
	targets, err := parseTargets(*list)
	if err != nil {
		return err
	}
	if r.date = time.Now(); *date != "" {
		if r.date, err = time.Parse(time.RFC3339, *date); err != nil {
			return fmt.Errorf("read -date: %w", err)
		}
	}
	r.date = r.date.UTC().Truncate(time.Second)
	released, err := lastRelease()
	if err != nil {
		return fmt.Errorf("read the last release: %w", err)
	}
	if r.version, err = semanticVersion(r.described, r.date, released); err != nil {
		return err
	}
	if strings.TrimPrefix(r.described, "v") != r.version {
		r.described = r.version
	}
	if err := os.MkdirAll(r.out, 0o755); err != nil {
		return err
	}
	if r.scratch, err = os.MkdirTemp("", "varve-release-"); err != nil {
		return err
	}
	return errors.Join(r.writeAll(ctx, targets), os.RemoveAll(r.scratch))
}

func (r *release) writeAll(ctx context.Context, targets []target) error {
	host, err := r.compile(ctx, target{runtime.GOOS, runtime.GOARCH})
	if err != nil {
		return err
	}
	shared, err := r.sharedFiles(ctx, host)
	if err != nil {
		return err
	}
	for _, t := range targets {
		if err := r.writeTarget(ctx, t, shared); err != nil {
			return fmt.Errorf("%s: %w", t, err)
		}
	}
	if err := r.publish("varve-"+r.version+".tgz", r.writeChart); err != nil {
		return err
	}
	if err := r.publish("varve-"+r.version+"-prometheusrule.yaml", writePrometheusRule); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(r.out, "SHA256SUMS"), r.checksums, 0o644)
}

func (r *release) writeTarget(ctx context.Context, t target, shared tree) error {
	b, err := r.assemble(ctx, t, shared)
	if err != nil {
		return err
	}
	err = errors.Join(
		r.publish(b.name()+".tar.gz", b.writeArchive),
		r.publish(b.name()+".cdx.json", b.writeComponents),
	)
	if err != nil || t.os != "linux" {
		return err
	}
	return errors.Join(
		r.publish(b.name()+".deb", b.writeDeb),
		r.publish(b.name()+".rpm", b.writeRPM),
		r.publish(b.name()+".oci.tar", b.imageWriter(serveImage)),
		r.publish(b.name()+"_prometheus.oci.tar", b.imageWriter(prometheusImage)),
	)
}

// publish writes one file of the release and records its checksum.
func (r *release) publish(name string, write func(io.Writer) error) error {
	path := filepath.Join(r.out, name)
	out, err := os.Create(path)
	if err != nil {
		return err
	}
	sum := sha256.New()
	if err := errors.Join(write(io.MultiWriter(out, sum)), out.Close()); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), os.Remove(path))
	}
	r.checksums = fmt.Appendf(r.checksums, "%x  %s\n", sum.Sum(nil), name)
	_, err = fmt.Fprintln(r.log, path)
	return err
}
