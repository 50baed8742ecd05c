package backup

import (
	"errors"
	"fmt"
	"os"
	"strings"
)

// Location says where backups are: in a folder, or at s3://bucket/path.
type Location struct {
	Where  string
	Bucket BucketOptions
}

const bucketScheme = "s3://"

// Open returns the repository, and what closes it. With create it makes a missing folder.
func (l Location) Open(create bool) (Repository, func() error, error) {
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
