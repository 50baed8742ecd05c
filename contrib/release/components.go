package main

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cdx "github.com/CycloneDX/cyclonedx-go"
)

const noticesFile = "THIRD_PARTY_NOTICES"

// writeComponents lists, in CycloneDX, the modules that the linker recorded in the binary
// and the npm packages of its pages.
func (b *bundle) writeComponents(w io.Writer) error {
	components := []cdx.Component{library("golang", "stdlib", strings.TrimPrefix(b.info.GoVersion, "go"))}
	for _, module := range b.info.Deps {
		components = append(components, library("golang", module.Path, module.Version))
	}
	pages, err := npmComponents()
	if err != nil {
		return err
	}
	components = append(components, pages...)
	product := library("golang", modulePath, "v"+b.version)
	product.Type, product.Licenses = cdx.ComponentTypeApplication, &cdx.Licenses{{Expression: license}}
	bom := cdx.NewBOM()
	bom.Metadata = &cdx.Metadata{Timestamp: b.date.Format(time.RFC3339), Component: &product}
	bom.Components = &components
	return cdx.NewBOMEncoder(w, cdx.BOMFileFormatJSON).SetPretty(true).EncodeVersion(bom, cdx.SpecVersion1_5)
}

var purlEscaper = strings.NewReplacer("@", "%40", "+", "%2B")

func library(ecosystem, name, version string) cdx.Component {
	purl := "pkg:" + ecosystem + "/" + purlEscaper.Replace(name) + "@" + purlEscaper.Replace(version)
	return cdx.Component{Type: cdx.ComponentTypeLibrary, Name: name, Version: version, PackageURL: purl}
}

// npmComponents returns the packages that the pages need at run time, each with its license.
func npmComponents() ([]cdx.Component, error) {
	text, err := os.ReadFile(filepath.Join(repository, "web/ui/package-lock.json"))
	if err != nil {
		return nil, err
	}
	var lock struct {
		Packages map[string]struct {
			Version, License string
			Dev              bool
		}
	}
	if err := json.Unmarshal(text, &lock); err != nil {
		return nil, fmt.Errorf("read package-lock.json: %w", err)
	}
	var components []cdx.Component
	for _, path := range slices.Sorted(maps.Keys(lock.Packages)) {
		if p := lock.Packages[path]; path != "" && !p.Dev {
			names := strings.Split(path, "node_modules/")
			c := library("npm", names[len(names)-1], p.Version)
			c.Licenses = &cdx.Licenses{{Expression: p.License}}
			components = append(components, c)
		}
	}
	return components, nil
}
