package definition

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/varve-db/varve/internal/intake"
)

// File is a rule file as it was read. With errors it has no groups.
type File struct {
	Path     string
	Groups   []Group
	Errors   []error
	Warnings []string
	// Ignored is a part of the text that is not read, such as a second YAML document. The file counts as broken,
	// but its Groups are in force: to refuse them would lose more alerts.
	Ignored error
	// Broken is the text of a file that could be read and has errors.
	Broken []byte
}

// Files reads every file that matches a pattern, once. A pattern with wildcards may match
// nothing; a plain path that does not exist is a File with fs.ErrNotExist. A pattern may be
// the path of a built-in file.
func (p Parser) Files(patterns []string) []File {
	var files []File
	for _, pattern := range patterns {
		if isBuiltin(pattern) {
			files = append(files, p.builtin(pattern))
			continue
		}
		paths, err := filepath.Glob(pattern)
		if len(paths) == 0 && !hasWildcard(pattern) {
			err = fs.ErrNotExist
		}
		if err != nil {
			files = append(files, File{Path: pattern, Errors: []error{fmt.Errorf("read rules: %w", err)}})
		}
		for _, path := range paths {
			if slices.ContainsFunc(files, func(f File) bool { return f.Path == path }) {
				continue
			}
			// A wildcard also matches the folders that Kubernetes keeps in a mounted ConfigMap.
			if info, err := os.Stat(path); err == nil && info.IsDir() && path != pattern {
				continue
			}
			if content, err := os.ReadFile(path); err != nil {
				files = append(files, File{Path: path, Errors: []error{err}})
			} else {
				files = append(files, p.File(path, content))
			}
		}
	}
	if slices.Contains(patterns, HostAlerts) || slices.Contains(patterns, ServiceAlerts) {
		files = append(files, p.builtin(targetRecordings), p.builtin(collectorRecordings))
	}
	return withoutRepeatedOwnAlerts(patterns, files)
}

func hasWildcard(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }

// Unmatched returns the patterns with wildcards that match nothing.
func Unmatched(patterns []string) []string {
	return slices.DeleteFunc(slices.Clone(patterns), func(pattern string) bool {
		paths, err := filepath.Glob(pattern)
		return err != nil || len(paths) > 0 || !hasWildcard(pattern)
	})
}

// File parses the content of a rule file, in any encoding that editors save. The file may hold PrometheusRules.
func (p Parser) File(path string, content []byte) File {
	text, err := intake.Whole(content)
	if err != nil {
		return File{Path: path, Errors: []error{err}}
	}
	f := File{Path: path}
	objects, err := readManifest(text)
	switch {
	case err != nil:
		f.Errors = []error{err}
	case objects != nil:
		f.Groups, f.Errors = p.parse(path, objects.ruleFile())
		f.Warnings = objects.warnings
	default:
		f.Groups, f.Errors = p.parse(path, text)
	}
	if len(f.Errors) > 0 {
		f.Broken = text
	}
	if warning := PlaceholderWarning(text); warning != "" {
		f.Warnings = append(f.Warnings, warning)
	}
	if objects != nil {
		f.Ignored = objects.ignored
	} else if err == nil {
		f.Ignored = intake.SecondDocument(text)
	}
	if f.Ignored != nil && p.WarnOfIgnored {
		f.Warnings = append(f.Warnings, f.Ignored.Error())
		f.Ignored = nil
	}
	return f
}

// faults returns all that makes a file broken.
func (f File) faults() []error {
	if f.Ignored == nil {
		return f.Errors
	}
	return append(slices.Clip(f.Errors), f.Ignored)
}

// Errors joins the errors of all files, each with its path.
func Errors(files []File) error {
	var errs []error
	for _, f := range files {
		for _, err := range f.faults() {
			errs = append(errs, fmt.Errorf("%s: %w", f.Path, err))
		}
	}
	return errors.Join(errs...)
}
