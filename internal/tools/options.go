package tools

import (
	"cmp"
	"context"
	"errors"
	"math"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/rocketmqtt/rocketmqtt/internal/base/duration"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/mqtt"
	"github.com/rocketmqtt/rocketmqtt/internal/protocol/topic"
)

const (
	unset         = -1 // value of a numeric option that was not given
	neverExpires  = math.MaxUint32
	defaultWindow = 20
	everyMessage  = 1000 // chance that prints every message
)

// options holds the command line of pub or sub. A nil pointer means that the option was not given.
type options struct {
	Env
	scanner[options]

	host      string // or the path of the Unix socket, if port is 0
	port      int
	url       *brokerURL // -L of the subcommands, which applyURL merges
	webSocket string
	bind      string
	proxy     *url.URL
	local     Source
	tls       tlsFlags
	dialTCP   func(ctx context.Context, network, addr string) (net.Conn, error) // set only by tests

	version        mqtt.Version
	user, password *string
	id, idPrefix   *string
	keepSession    bool
	expiry         int64
	keepAlive      int
	qos, window    int
	properties     []property
	debug, quiet   bool

	willTopic   string
	willPayload *string
	willQoS     int
	willRetain  bool

	topics []string // pub uses the last one

	source        source
	message       string // the argument of -m or -f
	retain, place bool
	repeat        int
	repeatDelay   time.Duration

	ignored, unsubscribe []string
	from                 string
	count                int
	wait                 time.Duration
	exitAfterSubscribe   bool
	noRetained           bool
	retainedOnly         bool
	untilCaughtUp        bool
	removeRetained       bool
	retainAsPublished    bool

	format                     []directive
	verbose, noNewline, pretty bool
	chance                     int // of printing a message, in thousandths
}

func newOptions(t tool, env Env) *options {
	o := &options{
		Env: env, scanner: scanner[options]{tool: t, mosquitto: env.Mosquitto, table: clientOptions()},
		port: unset, expiry: unset, qos: unset, version: mqtt.V5, keepAlive: 60, repeat: 1, chance: everyMessage,
	}
	if env.Mosquitto {
		o.version = mqtt.V311
	}
	return o
}

// load reads the default options and the command line, and checks their combination.
func (o *options) load(args []string) error {
	for _, words := range append(o.defaults(), args) {
		if err := o.parse(words); err != nil {
			return err
		}
	}
	return o.resolve()
}

// resolve merges the URL into the other options, and checks their combination.
func (o *options) resolve() error {
	if err := o.applyURL(); err != nil {
		return err
	}
	return cmp.Or(o.checkWill(), o.tls.check(), o.checkSession(), o.checkSubscriptions(), o.checkProperties())
}

func (o *options) parse(words []string) error {
	o.args = words
	for len(o.args) > 0 {
		word, _ := o.pop()
		// The subcommands also take --version as the long name of -V.
		if value, attached := strings.CutPrefix(word, "--version="); !o.Mosquitto && attached {
			word = "-V" + value
		} else if !o.Mosquitto && word == "--version" && len(o.args) > 0 && !strings.HasPrefix(o.args[0], "-") {
			word = "-V"
		}
		f, err := o.apply(o, word)
		switch {
		case err != nil:
			return err
		case f == nil && (o.Mosquitto || word != "--"):
			return o.unknown(word)
		}
	}
	return nil
}

// defaults returns the lines of mosquitto's file of default options, each as an option and its
// value. The subcommands do not read the file, because it could send an existing script's messages
// and passwords to another broker.
func (o *options) defaults() (lines [][]string) {
	dir, name := os.Getenv("XDG_CONFIG_HOME"), o.tool.command(true)
	if runtime.GOOS == "windows" {
		dir, name = os.Getenv("USERPROFILE"), name+".conf"
	} else if home := os.Getenv("HOME"); dir == "" && home != "" {
		dir = filepath.Join(home, ".config")
	}
	if !o.Mosquitto || dir == "" {
		return nil
	}
	content, _ := os.ReadFile(filepath.Join(dir, name)) // the file is optional
	for line := range strings.Lines(string(content)) {
		name, value, _ := strings.Cut(strings.TrimLeft(strings.TrimRight(line, "\r\n"), " "), " ")
		switch {
		case name == "" || line[0] == '#':
		case value == "":
			lines = append(lines, []string{name})
		default:
			lines = append(lines, []string{name, value})
		}
	}
	return lines
}

func (o *options) number(name, value string, l limits, problem string) (int, error) {
	n, err := parseNumber(o.Mosquitto, name, value)
	if !o.Mosquitto {
		l.min = l.ourMin
	}
	if err == nil && (n < l.min || n > l.max) {
		err = badArgument("%s", strings.ReplaceAll(problem, "%d", strconv.FormatInt(n, 10)))
	}
	return int(min(n, math.MaxInt)), err
}

func (o *options) setSource(s source, value string) error {
	if o.source != noSource && (o.Mosquitto || o.source != s) {
		return badArgument("Only one type of message can be sent at once.\n\n")
	}
	o.source, o.message = s, value
	return nil
}

// validText reports whether text may be sent as an MQTT string [MQTT-1.5.4-1] [MQTT-1.5.4-2].
// mosquitto also rejects the characters that the specification discourages.
func (o *options) validText(text string) bool {
	return len(text) <= math.MaxUint16 && utf8.ValidString(text) && !strings.ContainsFunc(text, func(r rune) bool {
		return r == 0 || (o.Mosquitto && (unicode.IsControl(r) || unicode.Is(unicode.Noncharacter_Code_Point, r)))
	})
}

func (o *options) checkName(flag, kind, name string) error {
	switch {
	case !o.validText(name):
		return badArgument("Malformed UTF-8 in %s argument.\n\n", flag)
	case strings.ContainsAny(name, "+#"):
		return badArgument("Invalid %s topic '%s', does it contain '+' or '#'?\n", kind, name)
	}
	return nil
}

// addFilter appends a topic filter to a list. Its wildcards are checked only if strict is set.
func (o *options) addFilter(to *[]string, flag, kind, filter string, strict bool) error {
	switch {
	case !o.validText(filter):
		return badArgument("Malformed UTF-8 in %s argument.\n\n", flag)
	case strict && !topic.ValidFilter(filter):
		return badArgument("Invalid %s topic '%s', are all '+' and '#' wildcards correct?\n", kind, filter)
	}
	*to = append(*to, filter)
	return nil
}

func (o *options) addTopic(flag, name string) error {
	if o.tool == sub {
		// The subcommand lets the broker reject a filter, and then exits with status 1.
		return o.addFilter(&o.topics, flag, "subscription", name, o.Mosquitto)
	}
	o.topics = append(o.topics, name)
	return o.checkName(flag, "publish", name)
}

func (o *options) addIgnored(filter string) error {
	return o.addFilter(&o.ignored, "-T", "filter", filter, o.Mosquitto)
}

func (o *options) addUnsubscribe(filter string) error {
	return o.addFilter(&o.unsubscribe, "-U", "unsubscribe", filter, true)
}

func (o *options) setWillTopic(name string) error {
	o.willTopic = name
	return o.checkName("--will-topic", "will", name)
}

func (o *options) setID(field **string, value string) error {
	*field = &value
	if o.id != nil && o.idPrefix != nil {
		return badArgument("-i and -I argument cannot be used together.\n\n")
	}
	return nil
}

func (o *options) setVersion(name string) error {
	names := map[string]mqtt.Version{
		"5": mqtt.V5, "mqttv5": mqtt.V5, "311": mqtt.V311, "mqttv311": mqtt.V311, "31": mqtt.V31, "mqttv31": mqtt.V31,
	}
	if !o.Mosquitto {
		aliases := map[string]string{"5.0": "5", "3.1.1": "311", "4": "311", "3.1": "31", "3": "31"}
		name = cmp.Or(aliases[name], strings.ToLower(name))
	}
	o.version = names[name]
	if o.version == 0 {
		return badArgument("Invalid protocol version argument given.\n\n")
	}
	return nil
}

func (o *options) setKeepAlive(value string) (err error) {
	const keepAliveProblem = "Invalid keepalive given, it must be between 5 and 65535 inclusive.\n\n"
	o.keepAlive, err = o.number("-k", value, limits{0, 5, math.MaxUint16}, keepAliveProblem)
	return err
}

func (o *options) setExpiry(value string) (err error) {
	if value == "∞" {
		value = "-1"
	}
	o.expiry, err = strconv.ParseInt(value, 0, 64)
	switch {
	case errors.Is(err, strconv.ErrSyntax):
		return badArgument("session-expiry-interval not a number.\n\n")
	case o.expiry < -1 || o.expiry > neverExpires:
		return badArgument("session-expiry-interval out of range.\n\n")
	case o.expiry == -1:
		o.expiry = neverExpires
	}
	return nil
}

// ParseTime parses a number of seconds, as mosquitto's tools take it, or a duration with a unit.
func ParseTime(text string) (d time.Duration, ok bool) {
	if n, err := strconv.ParseFloat(text, 64); err == nil {
		return seconds(n), n >= 0
	}
	return duration.Parse(text)
}

func seconds(n float64) time.Duration {
	const longest = 1e9 // about 30 years, which a Duration can hold
	return time.Duration(min(n, longest) * float64(time.Second))
}

func (o *options) setRepeatDelay(value string) error {
	d, ok := ParseTime(value)
	if o.Mosquitto {
		d, ok = seconds(atof(value)), atof(value) >= 0
	}
	o.repeatDelay = d
	if !ok {
		return badArgument("--repeat-delay argument must be >=0.0.\n\n")
	}
	return nil
}

func (o *options) setWait(value string) error {
	d, ok := ParseTime(value)
	if o.Mosquitto {
		n := atoi(value)
		d, ok, value = seconds(float64(n)), n > 0, strconv.FormatInt(n, 10)
	}
	o.wait = d
	if !ok {
		return badArgument("Invalid timeout %q.\n\n", value)
	}
	return nil
}

// setChance takes a percentage, as mosquitto documents it. mosquitto 2.0 reads it as a tenth of
// that, so scripts may pass up to 1000.
func (o *options) setChance(value string) error {
	chance := 10 * atof(value)
	if !(chance >= 1 && chance <= 10*everyMessage) {
		return badArgument("--random-filter chance must be between 0.1-100.0\n\n")
	}
	o.chance = int(chance)
	return nil
}

func (o *options) checkWill() error {
	switch {
	case o.willTopic != "":
	case o.willPayload != nil:
		return badArgument("Will payload given, but no will topic given.\n")
	case o.willRetain:
		return badArgument("Will retain given, but no will topic given.\n")
	}
	return nil
}

func (o *options) checkSession() error {
	if o.keepSession && o.expiry == unset {
		o.expiry = neverExpires
	}
	if !o.Mosquitto && o.id != nil && *o.id == "" {
		o.id = nil
	}
	switch {
	case o.id != nil:
	case o.Mosquitto && o.version == mqtt.V5:
		if o.expiry == neverExpires {
			return badArgument("You must provide a client id if you are using an infinite session expiry interval.\n")
		}
	case o.keepSession:
		return badArgument("You must provide a client id if you are using the -c option.\n")
	}
	return nil
}

func (o *options) checkSubscriptions() error {
	switch {
	case o.tool == sub && len(o.topics) == 0:
		return badArgument("You must specify a topic to subscribe to.\n")
	case o.untilCaughtUp && slices.ContainsFunc(o.topics, func(filter string) bool { return strings.HasPrefix(filter, "$share/") }):
		return badArgument("--until-caught-up does not work with shared subscriptions, whose backlog belongs to the group.\n")
	case o.from == "":
		o.qos = max(o.qos, 0)
	case o.version != mqtt.V5:
		return badArgument("--from requires MQTT 5.\n")
	case o.qos == 0:
		return badArgument("--from requires -q 1 or 2, because a QoS 0 subscription receives only live messages.\n")
	default:
		o.qos = max(o.qos, 1)
	}
	return nil
}

// ignores reports whether -T excludes a topic.
func (o *options) ignores(name string) bool {
	return slices.ContainsFunc(o.ignored, func(f string) bool { return topic.Match(f, name) })
}
