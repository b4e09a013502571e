package remotingtest

import (
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

// SendSync sends a message with the method Send of a remoting.Client, and waits for the response.
// It takes the method because the tests of package remoting import this package.
func SendSync[Request, Result any](send func(string, Request, time.Time, func(Result, error)), addr string, r Request) (Result, error) {
	var result Result
	done := make(chan error, 1)
	send(addr, r, time.Now().Add(testutil.Timeout), func(response Result, err error) {
		result = response
		done <- err
	})
	err := <-done
	return result, err
}
