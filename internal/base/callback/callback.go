// Package callback isolates the broker from the functions of a program that embeds it.
package callback

import (
	"errors"
	"fmt"
	"runtime/debug"
)

// Go runs f on a new goroutine, and returns a channel for its result. A panic becomes an error, and
// so does runtime.Goexit, which a failing test calls.
func Go(f func() error) <-chan error {
	result := make(chan error, 1)
	go func() {
		err := errExited
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v\n%s", p, debug.Stack())
			}
			result <- err
		}()
		err = f()
	}()
	return result
}

var errExited = errors.New("the function ended its goroutine")
