package errno

import "syscall"

func native(c class) []syscall.Errno {
	if c == corrupt {
		return []syscall.Errno{syscall.EUCLEAN} // "structure needs cleaning", from ext4 and XFS
	}
	return nil
}
