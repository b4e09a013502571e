package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
	"github.com/rocketmqtt/rocketmqtt/tests/internal/broker"
)

func pahoPython() library {
	return library{
		name:     "paho-python",
		versions: []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5},
		open: func(t *testing.T, b *broker.Broker) func() client {
			return startDriver(t, b, python(t, "paho_driver.py")).client
		},
	}
}

func python(t *testing.T, script string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t, "python3"), "-u", script)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+installed(t, "python", "requirements.txt"), "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

func mqttjs() library {
	return library{
		name:        "mqttjs-websocket",
		versions:    []mqtt.Version{mqtt.V31, mqtt.V311, mqtt.V5},
		groupsUser:  true,
		knowsRetain: true,
		open: func(t *testing.T, b *broker.Broker) func() client {
			return startDriver(t, b, node(t, "mqttjs_driver.js")).client
		},
	}
}

func node(t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program(t, "node"), args...)
	cmd.Env = append(os.Environ(), "NODE_PATH="+filepath.Join(installed(t, "node", "package-lock.json"), "node_modules"))
	return cmd
}

// driver is a process that runs the clients of a library written in another language. Commands and
// responses are exchanged as lines of JSON.
type driver struct {
	broker *broker.Broker
	in     io.Writer

	mu      sync.Mutex // guards the fields below, and serializes writes to in
	nextID  int
	waiting map[int]chan<- response
	clients map[string]*remote
	ended   error // set when the process has exited
}

// command is a request to the driver process. Each operation uses only some of the fields.
type command struct {
	ID       int    `json:"id"`
	Op       string `json:"op"`
	Client   string `json:"c"`
	Host     string `json:"host,omitempty"`
	Port     int    `json:"port,omitempty"`
	URL      string `json:"url,omitempty"`
	Version  int    `json:"version,omitempty"`
	ClientID string `json:"clientId"`
	Clean    bool   `json:"clean"`
	Expiry   uint32 `json:"expiry"`
	Retry    bool   `json:"reconnect"`
	Filter   string `json:"filter,omitempty"`
	Topic    string `json:"topic,omitempty"`
	Payload  []byte `json:"payload"`
	QoS      byte   `json:"qos"`
	Retain   bool   `json:"retain"`
	Props    *props `json:"props,omitempty"`

	Will      *message `json:"will,omitempty"`
	WillDelay uint32   `json:"willDelay"`
}

// response is a line from the driver process: either the reply to the command with ID Re, or a
// client event.
type response struct {
	message

	Re       int    `json:"re"`
	Error    string `json:"error"`
	Codes    []byte `json:"-"`
	RawCodes []int  `json:"codes"`
	Present  bool   `json:"present"`
	Assigned string `json:"assigned"`
	Event    string `json:"event"`
	Client   string `json:"c"`
	Code     byte   `json:"code"`
}

func startDriver(t *testing.T, b *broker.Broker, cmd *exec.Cmd) *driver {
	t.Helper()
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	d := &driver{broker: b, in: in, waiting: map[int]chan<- response{}, clients: map[string]*remote{}}
	done := make(chan struct{})
	go func() {
		defer close(done)
		d.end(d.read(out))
	}()
	t.Cleanup(func() {
		_ = in.Close() // asks the driver to exit; otherwise the test's context kills it
		<-done
		_ = cmd.Wait()
	})
	return d
}

// read dispatches the driver's output until the process exits.
func (d *driver) read(out io.Reader) error {
	lines := bufio.NewReader(out)
	for {
		line, err := lines.ReadBytes('\n')
		if err != nil {
			return errors.New("the driver has exited")
		}
		var a response
		if err := json.Unmarshal(line, &a); err != nil {
			return fmt.Errorf("parse driver output %q: %w", line, err)
		}
		for _, c := range a.RawCodes {
			a.Codes = append(a.Codes, byte(c))
		}
		d.dispatch(a)
	}
}

func (d *driver) dispatch(a response) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if a.Event == "" {
		if w := d.waiting[a.Re]; w != nil {
			delete(d.waiting, a.Re)
			w <- a
		}
		return
	}
	in := d.clients[a.Client].in
	switch a.Event {
	case "message":
		in.messages.put(a.message)
	case "up":
		in.ups.put(connected{present: a.Present})
	case "down":
		in.downs.put(a.Code)
	}
}

func (d *driver) end(err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.ended = err
	for _, w := range d.waiting {
		w <- response{Error: err.Error()}
	}
	clear(d.waiting)
}

// do sends a command and waits for its reply.
func (d *driver) do(c command) (response, error) {
	reply := make(chan response, 1)
	if err := d.send(c, reply); err != nil {
		return response{}, err
	}
	select {
	case a := <-reply:
		if a.Error != "" {
			return a, errors.New(a.Error)
		}
		if len(a.Codes) != 1 {
			return a, fmt.Errorf("%s returned codes %v, want exactly one", c.Op, a.Codes)
		}
		return a, nil
	case <-time.After(testutil.Timeout):
		return response{}, fmt.Errorf("no response to %s within %s", c.Op, testutil.Timeout)
	}
}

func (d *driver) send(c command, reply chan<- response) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.ended != nil {
		return d.ended
	}
	d.nextID++
	c.ID = d.nextID
	line, err := json.Marshal(c)
	if err != nil {
		return err
	}
	d.waiting[c.ID] = reply
	_, err = d.in.Write(append(line, '\n'))
	return err
}

// remote is a client that runs in a driver process.
type remote struct {
	d    *driver
	name string
	in   *inbox
}

func (d *driver) client() client {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &remote{d: d, name: "c" + strconv.Itoa(len(d.clients)), in: newInbox()}
	d.clients[r.name] = r
	return r
}

func (r *remote) connect(o connectOptions) (connected, error) {
	host, port, err := net.SplitHostPort(r.d.broker.TCP)
	if err != nil {
		return connected{}, err
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		return connected{}, err
	}
	a, err := r.d.do(command{
		Op: "connect", Client: r.name, Host: host, Port: n, URL: r.d.broker.WSURL(), Version: int(o.version),
		ClientID: o.id, Clean: !o.persistent, Expiry: o.expiry(), Retry: o.reconnect, Will: o.will, WillDelay: o.willDelay,
	})
	if err == nil && a.Codes[0] != 0 {
		err = refused(a.Codes[0])
	}
	return connected{present: a.Present, assigned: a.Assigned}, err
}

func (r *remote) subscribe(filter string, qos byte) (byte, error) {
	return r.code(command{Op: "subscribe", Client: r.name, Filter: filter, QoS: qos})
}

func (r *remote) publish(m message) (byte, error) {
	return r.code(command{Op: "publish", Client: r.name, Topic: m.Topic, Payload: m.Payload, QoS: m.QoS, Retain: m.Retain, Props: &m.Props})
}

func (r *remote) disconnect() error {
	_, err := r.code(command{Op: "disconnect", Client: r.name})
	return err
}

func (r *remote) drop() error {
	_, err := r.code(command{Op: "drop", Client: r.name})
	return err
}

func (r *remote) code(c command) (byte, error) {
	a, err := r.d.do(c)
	if err != nil {
		return 0, err
	}
	return a.Codes[0], nil
}

func (r *remote) inbox() *inbox { return r.in }
