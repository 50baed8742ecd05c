package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// eachSystemOnce has all systems and both architectures. The other tests compile the host's target.
const eachSystemOnce = "linux/arm64 darwin/arm64 windows/amd64 freebsd/amd64"

// TestAllTargetsTypeCheck finds what would stop a cross build, in seconds instead of hours.
// It checks our packages in full and the declarations of their dependencies.
// With -short it checks each system with one architecture.
func TestAllTargetsTypeCheck(t *testing.T) {
	t.Parallel()
	list := allTargets
	if testing.Short() {
		list = eachSystemOnce
	}
	targets, err := parseTargets(list)
	if err != nil {
		t.Fatal(err)
	}
	c := typeChecker{positions: token.NewFileSet(), parsed: map[string]*ast.File{}}
	for _, target := range targets {
		t.Run(target.os+"-"+target.arch, func(t *testing.T) {
			roots, err := packages.Load(&packages.Config{
				Mode: packages.NeedName | packages.NeedFiles | packages.NeedImports | packages.NeedDeps,
				Dir:  repository, Env: append(os.Environ(), target.environment()...),
				BuildFlags: []string{"-tags=" + os.Getenv("RELEASE_TAGS")},
			}, mainPackage)
			if err != nil {
				t.Fatal(err)
			}
			ours := 0
			for p := range packages.Postorder(roots) {
				if strings.HasPrefix(p.PkgPath, modulePath) {
					ours++
				}
				c.check(t, p, target.arch)
			}
			if ours < 50 {
				t.Errorf("only %d of our packages were checked", ours)
			}
		})
	}
}

// typeChecker parses each file once for all targets.
type typeChecker struct {
	positions *token.FileSet
	parsed    map[string]*ast.File
}

// check sets p.Types. The imports of p must have been checked.
func (c *typeChecker) check(t *testing.T, p *packages.Package, arch string) {
	for _, err := range p.Errors {
		t.Error(err)
	}
	if p.PkgPath == "unsafe" {
		p.Types = types.Unsafe
		return
	}
	dependency := !strings.HasPrefix(p.PkgPath, modulePath)
	var files []*ast.File
	for _, path := range p.GoFiles {
		files = append(files, c.parse(t, path, dependency))
	}
	config := types.Config{
		Importer: checkedImports(p.Imports), Sizes: types.SizesFor("gc", arch), IgnoreFuncBodies: dependency,
		Error: func(err error) { t.Error(err) },
	}
	p.Types, _ = config.Check(p.PkgPath, c.positions, files, nil) // Error has reported every failure.
}

func (c *typeChecker) parse(t *testing.T, path string, dropBodies bool) *ast.File {
	if file := c.parsed[path]; file != nil {
		return file
	}
	file, err := parser.ParseFile(c.positions, path, nil, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for _, declaration := range file.Decls {
		if f, ok := declaration.(*ast.FuncDecl); ok && dropBodies && f.Body != nil {
			f.Body.List = nil
		}
	}
	c.parsed[path] = file
	return file
}

type checkedImports map[string]*packages.Package

func (i checkedImports) Import(path string) (*types.Package, error) {
	if p := i[path]; p != nil && p.Types != nil {
		return p.Types, nil
	}
	return nil, fmt.Errorf("%s was not loaded", path)
}
