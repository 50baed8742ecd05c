package owner

import "io/fs"

// UserID knows no owner, because Windows does not number its users.
func UserID(fs.FileInfo) (id int, known bool) { return 0, false }
