package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/access/auth"
	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/ops/admin"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/wire"
	"github.com/rocketmqtt/rocketmqtt/internal/store/rocketmq/cluster"
)

// Finding is what a look at one thing has shown.
type Finding = cluster.Finding

// How bad a Finding is.
const (
	Fine     = cluster.Fine
	Doubtful = cluster.Doubtful
	Broken   = cluster.Broken
)

// Login is with what the message of Examine is published.
type Login struct{ User, Password string }

const (
	examineTime = 4500 * time.Millisecond
	healthTime  = 3 * time.Second     // of it, for the broker's own words; one that starts asks the name servers first
	renewBefore = 30 * 24 * time.Hour // that a certificate should still hold
)

// Examine looks at all that keeps messages from arriving: RocketMQ as it is registered, certificates, the broker that runs here, and one message that goes there and back. It looks at
// everything at the same time, and takes less than 5 s.
func Examine(ctx context.Context, cfg *config.Config, login Login) []Finding {
	ctx, cancel := context.WithTimeout(ctx, examineTime)
	defer cancel()
	var looks []func(context.Context) []Finding
	if cfg.Store.Type == config.StoreRocketMQ {
		for _, addr := range cfg.RocketMQ.NameServers {
			looks = append(looks, func(ctx context.Context) []Finding { return examineRocketMQ(ctx, *cfg, addr) })
		}
	}
	looks = append(looks,
		func(context.Context) []Finding { return examineCertificate(cfg, time.Now()) },
		func(ctx context.Context) []Finding { return examineBroker(ctx, cfg, login) })
	found := make([][]Finding, len(looks))
	var all sync.WaitGroup
	for i, look := range looks {
		all.Go(func() { found[i] = look(ctx) })
	}
	all.Wait()
	var list []Finding
	seen := map[string]bool{} // several name servers know the same brokers
	for _, some := range found {
		for _, f := range some {
			what, _, _ := strings.Cut(f.Text, ": ")
			if !seen[what] {
				list = append(list, f)
			}
			seen[what] = true
		}
	}
	return list
}

func examineRocketMQ(ctx context.Context, cfg config.Config, namesrv string) []Finding {
	cfg.RocketMQ.NameServers = []string{namesrv}
	troubles := cluster.NewTroubles(nil)
	client, err := newClient(&cfg, troubles)
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	found := cluster.Examine(ctx, client, namesrv)
	if !slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Broken }) {
		found = append(found, cluster.ExamineRetention(ctx, client, orNever(cfg.Sessions.MaxExpiry))...)
	}
	for i, f := range found {
		if before, why, silent := strings.Cut(f.Text, " does not answer: "); silent {
			found[i].Text = before + " does not answer: " + lastCause(why)
		}
	}
	for _, line := range troubles.Lines() { // what RocketMQ has refused meanwhile
		if p := admin.ProblemOf(line); strings.HasPrefix(p.Text, accountRefused) {
			return append([]Finding{{Level: Broken, Text: p.Text, Hint: p.Hint}}, found...)
		}
	}
	return found
}

// ExamineRetention reports the brokers on which sessions can outlive their messages.
func ExamineRetention(ctx context.Context, cfg *config.Config) []Finding {
	client, err := newClient(cfg, cluster.NewTroubles(nil))
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	return cluster.ExamineRetention(ctx, client, orNever(cfg.Sessions.MaxExpiry))
}

// accountRefused begins a line of cluster.Troubles. Other refusals there are of rights that only this look at the brokers needs.
const accountRefused = "RocketMQ does not accept the account"

// lastCause returns the end of a chain of errors: findings say themselves what was tried.
func lastCause(chain string) string {
	links := strings.Split(chain, ": ")
	last := links[len(links)-1]
	if last == context.DeadlineExceeded.Error() || last == "i/o timeout" {
		return "timeout"
	}
	return last
}

// ExamineSecurity returns what is reachable from where, and what to change.
func ExamineSecurity(cfg *config.Config) (found []Finding) {
	for _, e := range cfg.Review() {
		f := Finding{Text: "security: " + e.Text, Hint: e.Remedy}
		if e.Remedy != "" {
			f.Level = Doubtful
		}
		found = append(found, f)
	}
	return found
}

// examineCertificate says how long the certificate of TLS listeners holds.
func examineCertificate(cfg *config.Config, now time.Time) []Finding {
	files, err := loadServerTLS(cfg)
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error(), Hint: "TLS listeners cannot start with these files"}}
	}
	if files == nil {
		return nil
	}
	cert, err := x509.ParseCertificate(files.Certificates[0].Certificate[0])
	if err != nil {
		return []Finding{{Level: Broken, Text: cfg.TLS.CertFile + ": " + err.Error()}}
	}
	f := Finding{Text: fmt.Sprintf("certificate %s: it holds until %s", cfg.TLS.CertFile, cert.NotAfter.Format(time.DateOnly)), Hint: "renew it; no restart is needed"}
	switch {
	case now.After(cert.NotAfter):
		f.Level, f.Text = Broken, fmt.Sprintf("certificate %s: it expired on %s", cfg.TLS.CertFile, cert.NotAfter.Format(time.DateOnly))
	case now.Add(renewBefore).After(cert.NotAfter):
		f.Level = Doubtful
	default:
		f.Hint = ""
	}
	return []Finding{f}
}

// examineBroker asks the broker that runs with this configuration how it is, and sends it a message, unless it says that it takes none.
func examineBroker(ctx context.Context, cfg *config.Config, login Login) []Finding {
	found, ready := examineHealth(ctx, cfg)
	if !ready {
		return found
	}
	return slices.Concat(found, examineDiscards(ctx, cfg), examineMessage(ctx, cfg, login))
}

func exporterURL(cfg *config.Config, path string) string {
	return "http://" + net.JoinHostPort(reachable(cfg.Metrics.Address), cfg.Metrics.Port.String()) + path
}

// getLines returns the status and the lines of a response. There is at least one line.
func getLines(ctx context.Context, url string) (status int, lines []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }() // it was read
	const maxBody = 1 << 20
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	return resp.StatusCode, strings.Split(strings.TrimSpace(string(body)), "\n"), err
}

// examineDiscards reports a node that reads much from RocketMQ for nothing.
func examineDiscards(ctx context.Context, cfg *config.Config) []Finding {
	if cfg.Store.Type != config.StoreRocketMQ || !cfg.Metrics.Enabled || cfg.Metrics.Port == config.Off {
		return nil
	}
	_, lines, _ := getLines(ctx, exporterURL(cfg, "/metrics")) // examineHealth reports errors
	var read, discarded float64
	for _, line := range lines {
		switch name, value, _ := strings.Cut(line, " "); name {
		case "rocketmqtt_rocketmq_read_messages_total":
			read, _ = strconv.ParseFloat(value, 64)
		case "rocketmqtt_rocketmq_discarded_messages_total":
			discarded, _ = strconv.ParseFloat(value, 64)
		}
	}
	const minDiscarded = 10_000 // fewer cost nothing worth a warning
	if discarded < minDiscarded || discarded <= read/2 {
		return nil
	}
	return []Finding{{
		Level: Doubtful,
		Text:  fmt.Sprintf("this node discarded %.0f%% of the %.0f messages that it read from RocketMQ since startup", 100*discarded/read, read),
		Hint:  "a node reads every message of a first-level topic that it needs: put commands under their own first level (docs/scaling.md)",
	}}
}

// examineHealth returns what the broker says of itself. ready is false only if it says that it is
// not.
func examineHealth(ctx context.Context, cfg *config.Config) (found []Finding, ready bool) {
	if !cfg.Metrics.Enabled || cfg.Metrics.Port == config.Off {
		return nil, true
	}
	url := exporterURL(cfg, "/readyz")
	status, lines, err := getLines(ctx, url)
	if err != nil {
		return []Finding{{Level: Broken, Text: fmt.Sprintf("no broker answers questions about its health at %s", url), Hint: "start it: rocketmqtt serve, with the same configuration"}}, true
	}
	if status != http.StatusOK {
		p := admin.ProblemOf(lines[0])
		text, _, _ := strings.Cut(p.Text, " err=") // the findings about RocketMQ say it in short
		return []Finding{{Level: Broken, Text: "the broker here is not ready: " + text, Hint: p.Hint}}, false
	}
	found = []Finding{{Text: "the broker here is ready: " + url}}
	for _, l := range lines[1:] {
		p := admin.ProblemOf(l)
		found = append(found, Finding{Level: Doubtful, Text: p.Text, Hint: p.Hint})
	}
	return found, true
}

// reachable is an address at which this machine reaches what listens on addrs.
func reachable(addrs []string) string {
	if len(addrs) == 0 || addrs[0] == "*" || addrs[0] == "0.0.0.0" || addrs[0] == "::" {
		return "localhost"
	}
	return addrs[0]
}

// examineMessage publishes a message at the broker that runs here, and waits until it is back.
func examineMessage(ctx context.Context, cfg *config.Config, login Login) []Finding {
	if cfg.Listeners.TCP.Port == config.Off {
		return nil
	}
	addr := net.JoinHostPort(reachable(cfg.Listeners.TCP.BindAddress), cfg.Listeners.TCP.Port.String())
	if binding := auth.Binding(cfg.Auth.BindClientID); login.User != "" && (binding == auth.BindEqual || binding == auth.BindReplace) {
		return []Finding{{Text: fmt.Sprintf("no message was sent to %s: with bindClientId=%s that would disconnect the user's own client", addr, binding)}}
	}
	took, err := sendToSelf(ctx, addr, cfg, login)
	var refused *mqtt.Error
	switch {
	case err == nil:
		return []Finding{{Text: fmt.Sprintf("a message to %s and back: %v", addr, took.Round(100*time.Microsecond))}}
	case !errors.As(err, &refused):
		return []Finding{{Level: Broken, Text: fmt.Sprintf("a message to %s did not come back: %s", addr, lastCause(err.Error())), Hint: "the log of the broker says why"}}
	case refused.Code == mqtt.BadUserNameOrPassword || refused.Code == mqtt.NotAuthorized:
		return []Finding{{Level: Doubtful, Text: fmt.Sprintf("no message was sent to %s: %v", addr, err), Hint: adviseOnLogin(cfg, login)}}
	case refused.Code == mqtt.TopicNameInvalid && cfg.Store.Type == config.StoreRocketMQ && cfg.RocketMQ.DefaultTopic == "":
		return []Finding{{Text: fmt.Sprintf("clients are served at %s; no message was sent, since defaultTopic=off leaves no place for one of the doctor's", addr)}}
	}
	return []Finding{{Level: Broken, Text: fmt.Sprintf("a message to %s did not come back: %v", addr, err), Hint: "the log of the broker says why"}}
}

// adviseOnLogin says what to change when the doctor's client may not log in, or may not use its topic.
func adviseOnLogin(cfg *config.Config, login Login) string {
	hint := "give a login with --user and --password"
	if login.User != "" {
		hint = fmt.Sprintf("check the name and the password of %s, or give another login", login.User)
	}
	if cfg.ACL.File != "" {
		hint += ", of a user whom aclFile lets use $doctor/#"
	}
	return hint
}

// sendToSelf subscribes to a topic of its own and publishes to it. No wildcard of other clients matches the topic.
func sendToSelf(ctx context.Context, addr string, cfg *config.Config, login Login) (time.Duration, error) {
	id := "doctor-" + rand.Text()
	topic := []byte("$doctor/" + id)
	if login.User == "" {
		login = SignatureLogin(cfg, id)
	}
	if auth.Binding(cfg.Auth.BindClientID).Enabled() && (login.User == "" || login.User != cfg.Auth.Username) {
		id = "" // the broker assigns one that belongs to the user
	}
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return 0, err
	}
	c := wire.New(nc, mqtt.V5)
	defer func() { _ = c.Close() }() // it was of use until then
	hello := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte(id), ReceiveMaximum: 10, RequestProblem: true}
	if login.User != "" {
		hello.HasUsername, hello.Username, hello.HasPassword, hello.Password = true, []byte(login.User), true, []byte(login.Password)
	}
	if err := c.Send(hello); err != nil {
		return 0, err
	}
	var began time.Time
	for {
		until, _ := ctx.Deadline()
		p, err := c.Read(time.Until(until))
		if err != nil {
			return 0, err
		}
		switch p := p.(type) {
		case *mqtt.Connack:
			if p.Code != mqtt.Success {
				return 0, &mqtt.Error{Code: p.Code, Reason: "the client was refused: " + cmp.Or(p.Reason, p.Code.String())}
			}
			err = c.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: topic, QoS: 1}}})
		case *mqtt.Suback:
			if p.Codes[0] > 2 {
				return 0, &mqtt.Error{Code: p.Codes[0], Reason: "the subscription was refused: " + cmp.Or(p.Reason, p.Codes[0].String())}
			}
			began = time.Now()
			err = c.Send(&mqtt.Publish{PacketID: 2, QoS: 1, Topic: topic, Payload: []byte("hello")})
		case *mqtt.Ack:
			if p.Code >= mqtt.UnspecifiedError {
				return 0, &mqtt.Error{Code: p.Code, Reason: "the message was refused: " + cmp.Or(p.Reason, p.Code.String())}
			}
		case *mqtt.Publish:
			return time.Since(began), c.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}, &mqtt.Disconnect{})
		case *mqtt.Disconnect:
			return 0, &mqtt.Error{Code: p.Code, Reason: "the broker ended the connection: " + cmp.Or(p.Reason, p.Code.String())}
		}
		if err != nil {
			return 0, err
		}
	}
}
