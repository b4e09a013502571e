package errno

import (
	"syscall"

	"golang.org/x/sys/windows"
)

func native(c class) []syscall.Errno {
	switch c {
	case noSpace:
		return []syscall.Errno{windows.ERROR_DISK_FULL, windows.ERROR_HANDLE_DISK_FULL, windows.ERROR_DISK_QUOTA_EXCEEDED}
	case ioFailure:
		return []syscall.Errno{
			windows.ERROR_CRC, windows.ERROR_SECTOR_NOT_FOUND, windows.ERROR_READ_FAULT, windows.ERROR_WRITE_FAULT,
			windows.ERROR_IO_DEVICE, windows.ERROR_DEVICE_HARDWARE_ERROR, windows.ERROR_DISK_OPERATION_FAILED,
		}
	case corrupt:
		return []syscall.Errno{windows.ERROR_FILE_CORRUPT, windows.ERROR_DISK_CORRUPT, windows.ERROR_DATA_CHECKSUM_ERROR}
	case busy:
		return []syscall.Errno{windows.ERROR_SHARING_VIOLATION, windows.ERROR_LOCK_VIOLATION, windows.ERROR_USER_MAPPED_FILE}
	case readOnly:
		return []syscall.Errno{windows.ERROR_WRITE_PROTECT}
	case nameTooLong:
		return []syscall.Errno{windows.ERROR_FILENAME_EXCED_RANGE}
	}
	return nil
}
