package errno

import (
	"errors"
	"io/fs"
	"slices"
	"syscall"
)

// class is a meaning that several error numbers share.
type class uint8

const (
	noSpace class = iota
	ioFailure
	corrupt
	busy
	readOnly
	nameTooLong
)

// is reports whether err wraps one of the given POSIX errors, or an error that only this system has
// for the class. The former count on Windows too, where file systems in memory return them.
func is(err error, c class, posix ...syscall.Errno) bool {
	wraps := func(e syscall.Errno) bool { return errors.Is(err, e) }
	return err != nil && (slices.ContainsFunc(posix, wraps) || slices.ContainsFunc(native(c), wraps))
}

// IsNoSpace reports whether the disk or the user's quota is full.
func IsNoSpace(err error) bool { return is(err, noSpace, syscall.ENOSPC, syscall.EDQUOT) }

// IsIOFailure reports whether the device has failed to read or write. That may be temporary.
func IsIOFailure(err error) bool { return is(err, ioFailure, syscall.EIO) }

// IsCorrupt reports whether the file system has found its own structures or checksums to be wrong.
func IsCorrupt(err error) bool { return is(err, corrupt, syscall.EBADMSG) }

// IsHeld reports whether a file cannot be removed or replaced because it is in use or protected.
// Windows reports some uses, such as a mapping into memory, as a lack of permission.
func IsHeld(err error) bool {
	return is(err, busy, syscall.EBUSY, syscall.ETXTBSY) || errors.Is(err, fs.ErrPermission)
}

// IsLocked reports whether an attempt to lock a file has found it locked.
func IsLocked(err error) bool { return is(err, busy, syscall.EAGAIN, syscall.EACCES) }

// IsReadOnly reports whether the file system takes no writes.
func IsReadOnly(err error) bool { return is(err, readOnly, syscall.EROFS) }

// IsNameTooLong reports whether a path, or one of its elements, exceeds the system's limit.
func IsNameTooLong(err error) bool { return is(err, nameTooLong, syscall.ENAMETOOLONG) }
