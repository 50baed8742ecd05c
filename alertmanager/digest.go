package alertmanager

import (
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// digest is equal for two configurations that notify alike. It covers the values of the file, its
// templates, and the files that it names: some receivers read a token or a certificate only once.
func digest(text []byte, dir string, templates []string) (sum [sha256.Size]byte) {
	h := sha256.New()
	var values any
	if yaml.Unmarshal(text, &values) != nil {
		values = string(text)
	}
	digestValue(h, "", values, dir)
	for _, pattern := range templates {
		paths, _ := filepath.Glob(pattern) // Parse has checked the pattern
		for _, path := range paths {
			digestFile(h, path)
		}
	}
	h.Sum(sum[:0])
	return sum
}

func digestValue(to io.Writer, key string, value any, dir string) {
	switch v := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			fmt.Fprintf(to, "%q{", name)
			digestValue(to, name, v[name], dir)
			fmt.Fprint(to, "}")
		}
	case []any:
		for _, item := range v {
			fmt.Fprint(to, "[")
			digestValue(to, key, item, dir)
			fmt.Fprint(to, "]")
		}
	case string:
		fmt.Fprintf(to, "%q", v)
		if strings.HasSuffix(key, "_file") {
			// Only the paths of http_config are relative to dir.
			digestFile(to, v)
			digestFile(to, filepath.Join(dir, v))
		}
	default:
		fmt.Fprintf(to, "%#v", v)
	}
}

// digestFile skips what cannot be read. The receiver reports that.
func digestFile(to io.Writer, path string) {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return
	}
	if content, err := os.ReadFile(path); err == nil {
		fmt.Fprintf(to, "%q%x", path, sha256.Sum256(content))
	}
}
