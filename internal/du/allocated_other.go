//go:build !unix

package du

import "io/fs"

func allocated(info fs.FileInfo) (int64, fileID) { return info.Size(), fileID{} }
