package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	modulePath  = "github.com/varve-db/varve"
	mainPackage = "./cmd/varve"
	// repository is the root of the source, seen from this module's folder.
	repository = "../.."
	allTargets = "linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64 freebsd/amd64 freebsd/arm64"
)

// target is a system that a release has a binary for.
type target struct{ os, arch string }

// parseTargets reads a list of os/arch, separated by spaces or commas.
func parseTargets(list string) ([]target, error) {
	var targets []target
	for _, name := range strings.Fields(strings.ReplaceAll(list, ",", " ")) {
		if !slices.Contains(strings.Fields(allTargets), name) {
			return nil, fmt.Errorf("unknown target %q: the targets are %s", name, allTargets)
		}
		os, arch, _ := strings.Cut(name, "/")
		if t := (target{os, arch}); !slices.Contains(targets, t) {
			targets = append(targets, t)
		}
	}
	if len(targets) == 0 {
		return nil, errors.New("the list of targets is empty")
	}
	return targets, nil
}

func (t target) String() string { return t.os + "/" + t.arch }

func (t target) environment() []string {
	return []string{"CGO_ENABLED=0", "GOOS=" + t.os, "GOARCH=" + t.arch}
}

func (t target) binaryName() string {
	if t.os == "windows" {
		return "varve.exe"
	}
	return "varve"
}
