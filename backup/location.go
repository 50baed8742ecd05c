package backup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/varve-db/varve/internal/terminal"
)

// Location says where backups are: in a folder, or at s3://bucket/path.
type Location struct {
	Where  string
	Bucket BucketOptions
}

const bucketScheme = "s3://"

// likeAddress matches what is meant as an address, or as a bucket's with a slip. C:/ is a folder.
var likeAddress = regexp.MustCompile(`^(?i:[a-z][a-z0-9+]+:/|s3:|s3//)`)

// Check refuses a place that would become a local folder which nobody meant.
func (l Location) Check() error {
	switch {
	case strings.HasPrefix(l.Where, "~"):
		return errors.New("the place begins with ~, which only a shell expands: write the folder's whole path")
	case likeAddress.MatchString(l.Where) && !strings.HasPrefix(l.Where, bucketScheme):
		return errors.New("the place is neither a folder nor of the form s3://bucket/path; put ./ before a folder of such a name")
	}
	return nil
}

// IsBucket reports whether the place is in S3, and so the same for all machines.
func (l Location) IsBucket() bool { return strings.HasPrefix(l.Where, bucketScheme) }

// Inside reports whether the place is a folder, or lies below it.
func (l Location) Inside(folder string) bool {
	path, pathErr := filepath.Abs(l.Where)
	folder, folderErr := filepath.Abs(folder)
	relative, err := filepath.Rel(folder, path)
	return !l.IsBucket() && errors.Join(pathErr, folderErr, err) == nil && filepath.IsLocal(relative)
}

// arguments returns what follows --from= or --to= in a command, from any working directory.
func (l Location) arguments() string {
	text := l.Where
	if whole, err := filepath.Abs(text); err == nil && !strings.HasPrefix(text, bucketScheme) {
		text = whole
	}
	text = terminal.ShellWord(text)
	if l.Bucket.Endpoint != "" {
		text += " --s3.endpoint=" + terminal.ShellWord(l.Bucket.Endpoint)
	}
	if l.Bucket.Region != "" {
		text += " --s3.region=" + terminal.ShellWord(l.Bucket.Region)
	}
	if l.Bucket.Insecure {
		text += " --s3.insecure"
	}
	if l.Bucket.PathStyle {
		text += " --s3.path-style"
	}
	return text
}

// Open returns the repository, and what closes it. With create it makes a missing folder.
func (l Location) Open(create bool) (Repository, func() error, error) {
	if err := l.Check(); err != nil {
		return nil, nil, fmt.Errorf("open repository: %w", err)
	}
	if rest, ok := strings.CutPrefix(l.Where, bucketScheme); ok {
		name, prefix, _ := strings.Cut(rest, "/")
		if name == "" {
			return nil, nil, fmt.Errorf("open repository %q: the bucket has no name", l.Where)
		}
		bucket, err := NewBucket(name, prefix, l.Bucket)
		if err != nil {
			return nil, nil, err
		}
		return bucket, bucket.Close, nil
	}
	if l.Where == "" {
		return nil, nil, errors.New("open repository: say where backups are")
	}
	if create {
		if err := os.MkdirAll(l.Where, 0o750); err != nil {
			return nil, nil, fmt.Errorf("open repository: %w", err)
		}
	}
	root, err := os.OpenRoot(l.Where)
	if err != nil {
		return nil, nil, fmt.Errorf("open repository: %w", err)
	}
	return NewFolder(root), root.Close, nil
}
