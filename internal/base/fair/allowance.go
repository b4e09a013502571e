package fair

import (
	"math"
	"strconv"
	"sync"
	"time"
)

const (
	// A topic may take more while it holds less than a quarter of what is free, and a connection
	// while it holds less than 1/64. A loop of publishes thus leaves room for the device's next
	// connection, and a loop of reconnects leaves room for the other devices of its user.
	topicParts, connectionParts = 4, 64
	// remainderPerMinute is what still counts after a minute. About a fifth is forgiven per hour.
	remainderPerMinute = 1 - 1.0/256
)

// Allowance rations the exceptions from a limit that keep the status of a device true. It takes no
// memory until its first use, and then 100 KiB for any number of devices. It is safe for concurrent
// use, and the zero value is ready to use.
type Allowance struct {
	mu                         sync.Mutex
	users, topics, connections *Usage
	forgivenAt                 time.Time
}

// Claim is a request for an exception.
type Claim struct {
	User, Topic string
	Connection  uint64 // any number that identifies it
	Bytes       int64
}

// Take counts c and returns true, unless its user, its topic or its connection has had its part.
// size is how much all recent claims may add up to, and room is what the resource has left for
// them.
func (a *Allowance) Take(c Claim, size, room int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.users == nil {
		a.users, a.topics, a.connections, a.forgivenAt = new(Usage), new(Usage), new(Usage), time.Now()
	}
	a.forgiveLocked()

	free := min(size-a.users.Total(), room)
	topic, connection := c.User+"\x00"+c.Topic, strconv.FormatUint(c.Connection, 16)
	if c.Bytes > free || a.users.Check(c.User, c.Bytes, free) != nil ||
		a.topics.Held(topic) > free/topicParts || a.connections.Held(connection) > free/connectionParts {
		return false
	}
	a.users.Add(c.User, c.Bytes)
	a.topics.Add(topic, c.Bytes)
	a.connections.Add(connection, c.Bytes)
	return true
}

func (a *Allowance) forgiveLocked() {
	passed := time.Since(a.forgivenAt).Truncate(time.Minute)
	if passed <= 0 {
		return
	}
	a.forgivenAt = a.forgivenAt.Add(passed)
	remainder := math.Pow(remainderPerMinute, passed.Minutes())
	for _, u := range []*Usage{a.users, a.topics, a.connections} {
		u.scale(remainder)
	}
}

// scale multiplies all amounts by f.
func (u *Usage) scale(f float64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.total = int64(f * float64(u.total))
	for row := range u.cells {
		for i, n := range &u.cells[row] {
			u.cells[row][i] = int64(f * float64(n))
		}
	}
}
