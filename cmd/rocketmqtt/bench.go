package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/base/termtext"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
)

type benchCommand struct {
	connection
	Pub    int          `default:"1" help:"Number of publishers. Each has its own topic."`
	Sub    int          `default:"1" help:"Number of subscribers. The topics are divided among them. With more subscribers than publishers, several receive each message."`
	Rate   float64      `placeholder:"N" help:"Messages per second per publisher, even if the broker falls behind (open loop). Default: as fast as they are acknowledged (closed loop)."`
	QoS    byte         `short:"q" name:"qos" default:"1" help:"QoS level: 0, 1 or 2."`
	Time   durationFlag `default:"10" help:"How long to publish, in seconds or as a duration such as 5m."`
	Size   int          `default:"64" placeholder:"BYTES" help:"Payload size."`
	Window uint16       `short:"M" name:"max-inflight" default:"20" help:"Maximum number of unacknowledged messages per publisher."`
	Topic  string       `short:"t" default:"bench" help:"Prefix of the topics."`
	JSON   bool         `name:"json" help:"Print the result as JSON, with more percentiles."`
}

// Help returns the text that is printed after the usage line.
func (*benchCommand) Help() string {
	return "Latency is measured from the time a message was scheduled to be sent until its subscriber receives it. " +
		"Exits with status 1 if a QoS 1 or 2 message was lost or arrived out of order, or if a QoS 2 message was duplicated. " +
		"Example: rocketmqtt bench --pub 10 --sub 10 --rate 100"
}

func (b *benchCommand) run(stdout, stderr io.Writer) (code int) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	r, err := b.measure(ctx)
	if err != nil {
		return reportError(stderr, err)
	}
	if b.JSON {
		err = json.NewEncoder(stdout).Encode(r)
	} else {
		_, err = fmt.Fprintln(stdout, r)
	}
	if err != nil {
		return reportError(stderr, err)
	}
	if err := r.violation(); err != nil {
		return reportError(stderr, err)
	}
	return exitOK
}

func (b *benchCommand) check() error {
	switch {
	case b.Pub < 1 || b.Sub < 0:
		return usageError("--pub %d --sub %d: want at least one publisher", b.Pub, b.Sub)
	case b.Rate < 0:
		return usageError("--rate %v: must not be negative", b.Rate)
	case b.QoS > 2:
		return usageError("-q %d: want 0, 1 or 2", b.QoS)
	case b.Time <= 0:
		return usageError("--time: must be greater than zero")
	case b.Size < benchHeader || b.Size > mqtt.MaxLength:
		return usageError("--size %d: want at least %d, and at most %d", b.Size, benchHeader, mqtt.MaxLength)
	case strings.ContainsAny(b.Topic, "+#"):
		return usageError("-t %s: want a topic, not a filter", b.Topic)
	}
	return nil
}

// benchResult is the output of bench. Latencies are in milliseconds.
type benchResult struct {
	Publishers  int     `json:"publishers"`
	Subscribers int     `json:"subscribers"`
	QoS         byte    `json:"qos"`
	Rate        float64 `json:"rate,omitempty"`
	Seconds     float64 `json:"seconds"` // duration of the publishing phase
	Sent        int64   `json:"sent"`
	Refused     int64   `json:"refused"`
	Received    int64   `json:"received"`
	Lost        int64   `json:"lost"`
	Duplicates  int64   `json:"duplicates"`
	OutOfOrder  int64   `json:"outOfOrder"`

	Latency      percentiles `json:"latencyMs"`
	Acknowledged percentiles `json:"acknowledgedMs"`
}

// String returns a one-line summary.
func (r *benchResult) String() string {
	// Scripts search this line for its labels, so they must not change.
	line := fmt.Sprintf("sent %s (%s/s)  received %s  lost %s  double %s  out of order %s",
		termtext.Thousands(r.Sent), termtext.Thousands(int64(float64(r.Sent)/r.Seconds)),
		termtext.Thousands(r.Received), termtext.Thousands(r.Lost), termtext.Thousands(r.Duplicates), termtext.Thousands(r.OutOfOrder))
	if r.Refused > 0 {
		line += "  refused " + termtext.Thousands(r.Refused)
	}
	times, what := r.Latency, ""
	if r.Subscribers == 0 {
		times, what = r.Acknowledged, "acknowledged "
	}
	return line + fmt.Sprintf("  %sp50 %.1f ms  p99 %.1f ms  max %.1f ms", what, times.P50, times.P99, times.Max)
}

// violation returns an error if the broker violated one of MQTT's delivery guarantees.
func (r *benchResult) violation() error {
	switch {
	case r.QoS == 0:
		return nil
	case r.Lost > 0:
		return fmt.Errorf("%s acknowledged messages were lost", termtext.Thousands(r.Lost))
	case r.OutOfOrder > 0:
		return fmt.Errorf("%s messages arrived after later messages from the same publisher", termtext.Thousands(r.OutOfOrder))
	case r.QoS == 2 && r.Duplicates > 0:
		return errors.New("QoS 2 messages were delivered more than once")
	}
	return nil
}

// drainTimeout is how long bench waits for the last messages. If none arrives for this long, the
// missing messages are counted as lost.
const drainTimeout = 5 * time.Second
