// Package errno names the errors of sockets portably, for use with errors.Is.
//
// Package syscall defines constants such as ECONNREFUSED on Windows too, but with invented values
// that no system call returns. A comparison with one of those compiles, and is always false.
package errno
