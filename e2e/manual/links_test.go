package manual

import (
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	fence   = regexp.MustCompile("(?ms)^ *```.*?^ *```")
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.+)$`)
	dropped = regexp.MustCompile(`[^\p{L}\p{N} _-]`)
	// printed is how messages, help texts, the web UI, comments and shipped files name a page.
	printed = regexp.MustCompile(`(?:"([A-Z][^"\n]*)" in )?\b(docs/[\w/-]+\.(?:md|yml))(#[\w-]+)?`)
)

// walk calls visit with each text file of the repository that has one of the extensions.
func walk(t *testing.T, extensions string, visit func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "bin", "data", "dist", "node_modules"}, entry.Name()):
			return filepath.SkipDir
		case entry.IsDir() || !slices.Contains(strings.Fields(extensions), filepath.Ext(path)):
			return nil
		}
		text, err := os.ReadFile(path)
		visit(path, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// anchor returns the fragment that leads to a heading.
func anchor(title string) string {
	return strings.ReplaceAll(dropped.ReplaceAllString(strings.ToLower(title), ""), " ", "-")
}

// lacks says why a link to a file and a heading of it leads nowhere, or returns "".
func lacks(path, fragment string) string {
	if _, err := os.Stat(path); err != nil {
		return "there is no such file"
	}
	if fragment == "" {
		return ""
	}
	text, err := os.ReadFile(path)
	if err != nil {
		return err.Error()
	}
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(string(text), ""), -1) {
		if anchor(m[1]) == fragment {
			return ""
		}
	}
	return "there is no such heading"
}

// TestLinksLead follows every link of the manual. Those to other hosts are only parsed.
//
//test:unraced
func TestLinksLead(t *testing.T) {
	seen := 0
	walk(t, ".md", func(path, text string) {
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			seen++
			if strings.Contains(m[1], "://") {
				if u, err := url.Parse(m[1]); err != nil || u.Scheme != "https" || u.Host == "" {
					t.Errorf("%s links to %s", path, m[1])
				}
				continue
			}
			file, fragment, _ := strings.Cut(m[1], "#")
			to := path
			if file != "" {
				to = filepath.Join(filepath.Dir(path), file)
			}
			if why := lacks(to, fragment); why != "" {
				t.Errorf("%s links to %s: %s", path, m[1], why)
			}
		}
	})
	if seen < 50 {
		t.Errorf("%d links", seen)
	}
}

// TestPrintedLinksLead follows the links to the manual that the program and its files carry.
func TestPrintedLinksLead(t *testing.T) {
	seen := 0
	walk(t, ".go .ts .tsx .yml .yaml .service .tpl .txt .json", func(path, text string) {
		// The pattern is slow, and few lines can match.
		lines := slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.Contains(line, "docs/") })
		for _, m := range printed.FindAllStringSubmatch(strings.Join(lines, "\n"), -1) {
			seen++
			fragment := strings.TrimPrefix(m[3], "#")
			if m[1] != "" {
				fragment = anchor(m[1])
			}
			if why := lacks(filepath.Join(root, m[2]), fragment); why != "" {
				t.Errorf("%s names %s: %s", path, m[0], why)
			}
		}
	})
	if seen < 20 {
		t.Errorf("%d links", seen)
	}
}

// TestEveryGuideIsListed expects the table of contents to lead to each page.
func TestEveryGuideIsListed(t *testing.T) {
	contents, err := os.ReadFile(root + "/docs/README.md")
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(root + "/docs/*/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		if name := strings.TrimPrefix(filepath.ToSlash(page), root+"/docs/"); !strings.Contains(string(contents), "]("+name+")") {
			t.Errorf("docs/README.md does not list %s", name)
		}
	}
}

// TestGuidesNameNoRelease keeps such notes in the changelog and in the reference.
func TestGuidesNameNoRelease(t *testing.T) {
	release := regexp.MustCompile(`\s0\.\d\.0(\.?\s|[,:;])`)
	for _, page := range guides(t) {
		part := filepath.Base(filepath.Dir(page))
		namesItsFigures := page == root+"/README.md"
		if part == "reference" || part == "releases" || filepath.Base(page) == "UPGRADING.md" || namesItsFigures {
			continue
		}
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if name := release.Find(text); name != nil {
			t.Errorf("%s names the release %q: move that to docs/reference/OLD-RELEASES.md", page, name)
		}
	}
}
