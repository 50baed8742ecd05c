package main

import (
	"bytes"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	roots "golang.org/x/crypto/x509roots/fallback/bundle"
)

// imageUser is the unprivileged user and group of the image.
const imageUser = 65532

// prometheusUser is the user and group of Prometheus's image, who owns the files in its volume.
const prometheusUser = 65534

// imageKind is what differs between the images of a release. The Dockerfile has a stage for each.
type imageKind struct {
	suffix string // of the tag
	files  tree
	config v1.Config
	health []string
}

var serveImage = imageKind{
	files: tree{
		"backups/": {mode: 0o750, owner: imageUser},
		"data/":    {mode: 0o750, owner: imageUser},
	},
	config: v1.Config{
		User:         fmt.Sprintf("%d:%[1]d", imageUser),
		Env:          []string{"IN_VARVE_IMAGE=1"}, // See server/config/image.go.
		Entrypoint:   []string{"/varve"},
		Cmd:          []string{"serve"},
		Volumes:      map[string]struct{}{"/data": {}},
		ExposedPorts: map[string]struct{}{"7480/tcp": {}},
	},
	health: []string{"CMD", "/varve", "health"},
}

// prometheusImage has the paths of Prometheus's image. Under the link's name, Varve runs varve prometheus.
var prometheusImage = imageKind{
	suffix: "-prometheus",
	files: tree{
		"backups/":       {mode: 0o750, owner: prometheusUser},
		"bin/":           {mode: 0o755},
		"bin/prometheus": {mode: 0o777, link: "../varve"},
		"prometheus/":    {mode: 0o775, owner: prometheusUser},
	},
	config: v1.Config{
		User:         fmt.Sprintf("%d:%[1]d", prometheusUser),
		Env:          []string{"VARVE_URL=http://127.0.0.1:9090"},
		WorkingDir:   "/prometheus",
		Entrypoint:   []string{"/bin/prometheus"},
		Cmd:          []string{"--config.file=/etc/prometheus/prometheus.yml", "--storage.tsdb.path=/prometheus"},
		Volumes:      map[string]struct{}{"/prometheus": {}},
		ExposedPorts: map[string]struct{}{"9090/tcp": {}},
	},
	health: []string{"CMD", "/varve", "health", "--url=http://127.0.0.1:9090"},
}

func (b *bundle) imageWriter(kind imageKind) func(io.Writer) error {
	return func(w io.Writer) error { return b.writeImage(w, kind) }
}

// writeImage writes an OCI image layout as a tar file. It also has the manifest.json that
// Docker's classic image store needs.
func (b *bundle) writeImage(w io.Writer, kind imageKind) error {
	var layer bytes.Buffer
	files := b.imageFiles()
	maps.Copy(files, kind.files)
	if err := files.writeTarGzip(&layer, "", b.date); err != nil {
		return err
	}
	image, err := b.image(layer.Bytes(), kind)
	if err != nil {
		return err
	}
	descriptor, err := partial.Descriptor(image)
	if err != nil {
		return err
	}
	manifest, err := image.Manifest()
	if err != nil {
		return err
	}
	tag := "varve:" + b.version + kind.suffix
	descriptor.ArtifactType = ""
	descriptor.Platform = &v1.Platform{OS: b.target.os, Architecture: b.target.arch}
	descriptor.Annotations = map[string]string{
		"org.opencontainers.image.ref.name": b.version + kind.suffix,
		"io.containerd.image.name":          "docker.io/library/" + tag, // how runtimes spell a bare name
	}
	configPath, layerPath := blobPath(manifest.Config), blobPath(manifest.Layers[0])
	rawManifest, manifestErr := image.RawManifest()
	config, configErr := image.RawConfigFile()
	index, indexErr := json.Marshal(v1.IndexManifest{SchemaVersion: 2, MediaType: types.OCIImageIndex, Manifests: []v1.Descriptor{*descriptor}})
	docker, dockerErr := json.Marshal(tarball.Manifest{{Config: configPath, RepoTags: []string{tag}, Layers: []string{layerPath}}})
	if err := errors.Join(manifestErr, configErr, indexErr, dockerErr); err != nil {
		return err
	}
	return tree{
		"oci-layout":          plainFile([]byte(`{"imageLayoutVersion":"1.0.0"}`)),
		"index.json":          plainFile(index),
		"manifest.json":       plainFile(docker),
		blobPath(*descriptor): plainFile(rawManifest),
		configPath:            plainFile(config),
		layerPath:             plainFile(layer.Bytes()),
	}.writeTar(w, "", b.date)
}

func blobPath(d v1.Descriptor) string { return "blobs/" + d.Digest.Algorithm + "/" + d.Digest.Hex }

func (b *bundle) imageFiles() tree {
	return tree{
		"varve":          b.files["varve"],
		"LICENSE":        b.files["LICENSE"],
		noticesFile:      b.files[noticesFile],
		"tmp/":           {mode: 0o1777},
		"etc/":           {mode: 0o755},
		"etc/ssl/":       {mode: 0o755},
		"etc/ssl/certs/": {mode: 0o755},

		"etc/ssl/certs/ca-certificates.crt": plainFile(rootCertificates()),
	}
}

// rootCertificates returns Mozilla's roots as PEM, without those that it trusts only under
// conditions, which PEM cannot express.
func rootCertificates() []byte {
	var all []byte
	for root := range roots.Roots() {
		if root.Constraint == nil {
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}

// image returns the image with one compressed layer. It runs as the Dockerfile's does.
func (b *bundle) image(compressed []byte, kind imageKind) (v1.Image, error) {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(compressed)), nil }
	layer, err := tarball.LayerFromOpener(open, tarball.WithMediaType(types.OCILayer))
	if err != nil {
		return nil, err
	}
	config := kind.config
	config.Healthcheck = &v1.HealthConfig{
		Test: kind.health, Interval: 10 * time.Second, Timeout: 5 * time.Second, StartPeriod: time.Minute, Retries: 3,
	}
	config.Labels = map[string]string{
		"org.opencontainers.image.title":       "Varve",
		"org.opencontainers.image.description": summary,
		"org.opencontainers.image.version":     b.version,
		"org.opencontainers.image.licenses":    license,
	}
	created := v1.Time{Time: b.date}
	scratch := mutate.ConfigMediaType(mutate.MediaType(empty.Image, types.OCIManifestSchema1), types.OCIConfigJSON)
	configured, err := mutate.ConfigFile(scratch, &v1.ConfigFile{
		OS: b.target.os, Architecture: b.target.arch, Created: created, RootFS: v1.RootFS{Type: "layers"},
		Config: config,
	})
	if err != nil {
		return nil, err
	}
	return mutate.Append(configured, mutate.Addendum{Layer: layer, History: v1.History{Created: created, CreatedBy: "make release"}})
}
