// Package errno recognizes the errors of sockets and files portably.
//
// Package syscall defines constants such as EIO on Windows too, but with invented values that no
// system call returns. A comparison with one of those compiles, and is always false.
package errno
