package copied

import (
	"fmt"
	"os"

	"golang.org/x/sys/windows"
)

// marksOf returns the volume's number and the file's id on NTFS. The time of birth is useless, because a new file can inherit it.
func marksOf(path string) (m marks) {
	file, err := os.Open(path)
	if err != nil {
		return m
	}
	defer func() { _ = file.Close() }() // It has only read.
	var info windows.ByHandleFileInformation
	var system [windows.MAX_PATH + 1]uint16
	handle := windows.Handle(file.Fd())
	err = windows.GetVolumeInformationByHandle(handle, nil, 0, nil, nil, nil, &system[0], uint32(len(system)))
	if err == nil && windows.UTF16ToString(system[:]) == "NTFS" && windows.GetFileInformationByHandle(handle, &info) == nil {
		m[0] = fmt.Sprintf("%x-%x-%x", info.VolumeSerialNumber, info.FileIndexHigh, info.FileIndexLow)
	}
	return m
}
