package exportfile

import (
	"errors"
	"time"
)

// Delayed is a message that waits for its due time. Its topic has no $delayed prefix.
type Delayed struct {
	Content
	QoS      byte      `json:"qos"`
	Retain   bool      `json:"retain,omitempty"`
	Received time.Time `json:"received,omitzero"`
	Due      time.Time `json:"due"`
	// Sequence orders the messages that have the same due time, and must differ between them.
	Sequence uint64 `json:"sequence,string"`
}

func (d *Delayed) validate() error {
	if d.QoS > 2 || d.Due.IsZero() {
		return errors.New("a delayed message needs a due time and a QoS from 0 to 2")
	}
	return d.Validate()
}
