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

// Finding is the result of one diagnostic check.
type Finding = cluster.Finding

// Severity levels of a Finding.
const (
	Fine     = cluster.LevelOK
	Doubtful = cluster.LevelWarning
	Broken   = cluster.LevelError
)

// Credentials holds the user name and password that a client connects with.
type Credentials struct{ User, Password string }

const (
	examineTimeout = 4500 * time.Millisecond
	// part of examineTimeout; a starting node queries the name servers before it responds
	healthTimeout = 3 * time.Second
	renewBefore   = 30 * 24 * time.Hour // warn if a certificate expires within this time
)

// Examine checks for problems that prevent message delivery. It checks the RocketMQ name servers
// and their registered brokers, the TLS certificate and the health of the local node, and it sends
// one test message through that node. The checks run concurrently and take less than 5 s in total.
func Examine(ctx context.Context, cfg *config.Config, login Credentials) []Finding {
	ctx, cancel := context.WithTimeout(ctx, examineTimeout)
	defer cancel()
	var checks []func(context.Context) []Finding
	if cfg.Store.Type == config.StoreRocketMQ {
		for _, addr := range cfg.RocketMQ.NameServers {
			checks = append(checks, func(ctx context.Context) []Finding { return examineRocketMQ(ctx, *cfg, addr) })
		}
	}
	checks = append(checks,
		func(context.Context) []Finding { return examineCertificate(cfg, time.Now()) },
		func(ctx context.Context) []Finding { return examineBroker(ctx, cfg, login) })
	found := make([][]Finding, len(checks))
	var all sync.WaitGroup
	for i, check := range checks {
		all.Go(func() { found[i] = check(ctx) })
	}
	all.Wait()
	var list []Finding
	// removes duplicates, because several name servers list the same brokers
	seen := map[string]bool{}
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
	troubles := cluster.NewProblems(nil)
	client, err := newClient(&cfg, troubles)
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	found := cluster.Examine(ctx, client, namesrv)
	if !slices.ContainsFunc(found, func(f Finding) bool { return f.Level == Broken }) {
		found = append(found, cluster.ExamineRetention(ctx, client, negativeIfNever(cfg.Sessions.MaxExpiry))...)
	}
	for i, f := range found {
		if before, why, silent := strings.Cut(f.Text, " does not answer: "); silent {
			found[i].Text = before + " does not answer: " + lastCause(why)
		}
	}
	for _, line := range troubles.Lines() { // requests that RocketMQ rejected during the check
		if p := admin.ProblemOf(line); strings.HasPrefix(p.Text, accountRefused) {
			return append([]Finding{{Level: Broken, Text: p.Text, Hint: p.Hint}}, found...)
		}
	}
	return found
}

// ExamineRetention reports the brokers on which sessions can outlive their messages.
func ExamineRetention(ctx context.Context, cfg *config.Config) []Finding {
	client, err := newClient(cfg, cluster.NewProblems(nil))
	if err != nil {
		return []Finding{{Level: Broken, Text: err.Error()}}
	}
	defer client.Close()
	return cluster.ExamineRetention(ctx, client, negativeIfNever(cfg.Sessions.MaxExpiry))
}

// accountRefused is the start of the line in which cluster.Troubles reports rejected credentials.
// Other rejections are ignored, because they concern permissions that only this check needs.
const accountRefused = "RocketMQ does not accept the account"

// lastCause returns the innermost error of a formatted error chain. The outer errors are redundant,
// because each finding already says what was attempted.
func lastCause(chain string) string {
	links := strings.Split(chain, ": ")
	last := links[len(links)-1]
	if last == context.DeadlineExceeded.Error() || last == "i/o timeout" {
		return "timeout"
	}
	return last
}

// ExamineSecurity reports which ports are reachable from where, and how to fix unsafe settings.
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

// examineCertificate reports when the certificate of the TLS listeners expires.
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
	f := Finding{
		Text: fmt.Sprintf("certificate %s: valid until %s", cfg.TLS.CertFile, cert.NotAfter.Format(time.DateOnly)),
		Hint: "renew it; no restart is needed",
	}
	switch {
	case now.After(cert.NotAfter):
		f.Level, f.Text = Broken, fmt.Sprintf("certificate %s: expired on %s", cfg.TLS.CertFile, cert.NotAfter.Format(time.DateOnly))
	case now.Add(renewBefore).After(cert.NotAfter):
		f.Level = Doubtful
	default:
		f.Hint = ""
	}
	return []Finding{f}
}

// examineBroker checks the health of the node that runs with cfg. Unless the node reports that it
// is not ready, it also sends a test message.
func examineBroker(ctx context.Context, cfg *config.Config, login Credentials) []Finding {
	found, ready := examineHealth(ctx, cfg)
	if !ready {
		return found
	}
	return slices.Concat(found, examineDiscards(ctx, cfg), examineMessage(ctx, cfg, login))
}

func exporterURL(cfg *config.Config, path string) string {
	return "http://" + net.JoinHostPort(dialHost(cfg.Metrics.Address), cfg.Metrics.Port.String()) + path
}

// getLines sends a GET request and returns the status and the lines of the response. On success
// there is at least one line.
func getLines(ctx context.Context, url string) (status int, lines []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, nil, err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	const maxBody = 1 << 20
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxBody))
	return resp.StatusCode, strings.Split(strings.TrimSpace(string(body)), "\n"), err
}

// examineDiscards warns if the node discards most of the messages that it reads from RocketMQ.
func examineDiscards(ctx context.Context, cfg *config.Config) []Finding {
	if cfg.Store.Type != config.StoreRocketMQ || !cfg.Metrics.Enabled || cfg.Metrics.Port == config.Off {
		return nil
	}
	// examineHealth reports a failure to connect
	_, lines, _ := getLines(ctx, exporterURL(cfg, "/metrics"))
	var read, discarded float64
	for _, line := range lines {
		switch name, value, _ := strings.Cut(line, " "); name {
		case "rocketmqtt_rocketmq_read_messages_total":
			read, _ = strconv.ParseFloat(value, 64)
		case "rocketmqtt_rocketmq_discarded_messages_total":
			discarded, _ = strconv.ParseFloat(value, 64)
		}
	}
	const minDiscarded = 10_000 // discarding fewer messages costs too little to warn about
	if discarded < minDiscarded || discarded <= read/2 {
		return nil
	}
	return []Finding{{
		Level: Doubtful,
		Text: fmt.Sprintf("this node discarded %.0f%% of the %.0f messages that it read from RocketMQ since startup",
			100*discarded/read, read),
		Hint: "a node reads every message of each first-level topic that it needs: move commands to their own first-level " +
			"topic (docs/scaling.md)",
	}}
}

// examineHealth queries the node's readiness endpoint. It returns ready == false only if the node
// responds that it is not ready.
func examineHealth(ctx context.Context, cfg *config.Config) (found []Finding, ready bool) {
	if !cfg.Metrics.Enabled || cfg.Metrics.Port == config.Off {
		return nil, true
	}
	url := exporterURL(cfg, "/readyz")
	status, lines, err := getLines(ctx, url)
	if err != nil {
		return []Finding{
			{
				Level: Broken, Text: fmt.Sprintf("no broker responds to the health check at %s", url),
				Hint: "start it with rocketmqtt serve and the same configuration",
			},
		}, true
	}
	if status != http.StatusOK {
		p := admin.ProblemOf(lines[0])
		// the RocketMQ findings report the error more concisely
		text, _, _ := strings.Cut(p.Text, " err=")
		return []Finding{{Level: Broken, Text: "the local broker is not ready: " + text, Hint: p.Hint}}, false
	}
	found = []Finding{{Text: "the local broker is ready: " + url}}
	for _, l := range lines[1:] {
		p := admin.ProblemOf(l)
		found = append(found, Finding{Level: Doubtful, Text: p.Text, Hint: p.Hint})
	}
	return found, true
}

// dialHost returns a host at which this machine can reach a listener that is bound to the given
// addresses.
func dialHost(addrs []string) string {
	if len(addrs) == 0 || addrs[0] == "*" || addrs[0] == "0.0.0.0" || addrs[0] == "::" {
		return "localhost"
	}
	return addrs[0]
}

// examineMessage publishes a test message to the local broker and waits to receive it.
func examineMessage(ctx context.Context, cfg *config.Config, login Credentials) []Finding {
	if cfg.Listeners.TCP.Port == config.Off {
		return nil
	}
	addr := net.JoinHostPort(dialHost(cfg.Listeners.TCP.BindAddress), cfg.Listeners.TCP.Port.String())
	if binding := auth.Binding(cfg.Auth.BindClientID); login.User != "" && (binding == auth.BindEqual || binding == auth.BindReplace) {
		return []Finding{
			{
				Text: fmt.Sprintf("no test message was sent to %s: with bindClientId=%s, connecting would disconnect the user's own client",
					addr, binding),
			},
		}
	}
	took, err := sendToSelf(ctx, addr, cfg, login)
	var refused *mqtt.Error
	switch {
	case err == nil:
		return []Finding{
			{Text: fmt.Sprintf("a test message was delivered through %s: round trip %v", addr, took.Round(100*time.Microsecond))},
		}
	case !errors.As(err, &refused):
		return []Finding{
			{
				Level: Broken, Text: fmt.Sprintf("a test message was not delivered through %s: %s", addr, lastCause(err.Error())),
				Hint: "check the broker's log for the cause",
			},
		}
	case refused.Code == mqtt.BadUserNameOrPassword || refused.Code == mqtt.NotAuthorized:
		return []Finding{
			{Level: Doubtful, Text: fmt.Sprintf("no test message was sent to %s: %v", addr, err), Hint: credentialsHint(cfg, login)},
		}
	case refused.Code == mqtt.TopicNameInvalid && cfg.Store.Type == config.StoreRocketMQ && cfg.RocketMQ.DefaultTopic == "":
		return []Finding{
			{
				Text: fmt.Sprintf(
					"the broker accepts clients at %s; no test message was sent, because defaultTopic=off leaves no topic for it", addr),
			},
		}
	}
	return []Finding{
		{
			Level: Broken, Text: fmt.Sprintf("a test message was not delivered through %s: %v", addr, err),
			Hint: "check the broker's log for the cause",
		},
	}
}

// credentialsHint returns advice for when the test client fails to authenticate or is denied access
// to its topic.
func credentialsHint(cfg *config.Config, login Credentials) string {
	hint := "pass credentials with --user and --password"
	if login.User != "" {
		hint = fmt.Sprintf("check the user name and password of %s, or try a different user", login.User)
	}
	if cfg.ACL.File != "" {
		hint += "; aclFile must allow the user to use $doctor/#"
	}
	return hint
}

// sendToSelf subscribes to a unique topic, publishes to it and returns the round-trip time. The
// topic starts with $, so other clients' wildcard filters do not match it.
func sendToSelf(ctx context.Context, addr string, cfg *config.Config, login Credentials) (time.Duration, error) {
	id := "doctor-" + rand.Text()
	topic := []byte("$doctor/" + id)
	if login.User == "" {
		login = SignatureCredentials(cfg, id)
	}
	if auth.Binding(cfg.Auth.BindClientID).Enabled() && (login.User == "" || login.User != cfg.Auth.Username) {
		id = "" // the broker assigns a client ID that belongs to the user
	}
	nc, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return 0, err
	}
	c := wire.New(nc, mqtt.V5)
	defer func() { _ = c.Close() }()
	connect := &mqtt.Connect{Version: mqtt.V5, CleanStart: true, ClientID: []byte(id), ReceiveMaximum: 10, RequestProblem: true}
	if login.User != "" {
		connect.HasUsername, connect.Username, connect.HasPassword, connect.Password = true, []byte(login.User),
			true, []byte(login.Password)
	}
	if err := c.Send(connect); err != nil {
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
				return 0, &mqtt.Error{Code: p.Code, Reason: "the connection was refused: " + cmp.Or(p.Reason, p.Code.String())}
			}
			err = c.Send(&mqtt.Subscribe{PacketID: 1, Filters: []mqtt.SubscribeFilter{{Filter: topic, QoS: 1}}})
		case *mqtt.Suback:
			if p.Codes[0] > 2 {
				return 0, &mqtt.Error{Code: p.Codes[0], Reason: "the subscription was rejected: " + cmp.Or(p.Reason, p.Codes[0].String())}
			}
			began = time.Now()
			err = c.Send(&mqtt.Publish{PacketID: 2, QoS: 1, Topic: topic, Payload: []byte("hello")})
		case *mqtt.Ack:
			if p.Code >= mqtt.UnspecifiedError {
				return 0, &mqtt.Error{Code: p.Code, Reason: "the message was rejected: " + cmp.Or(p.Reason, p.Code.String())}
			}
		case *mqtt.Publish:
			return time.Since(began), c.Send(&mqtt.Ack{Type: mqtt.PUBACK, PacketID: p.PacketID}, &mqtt.Disconnect{})
		case *mqtt.Disconnect:
			return 0, &mqtt.Error{Code: p.Code, Reason: "the broker closed the connection: " + cmp.Or(p.Reason, p.Code.String())}
		}
		if err != nil {
			return 0, err
		}
	}
}
