//go:build !race || bulk

package config_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/config/mosquitto"
	"github.com/rocketmqtt/rocketmqtt/internal/setup"
)

// base is a configuration to which the test adds one key at a time.
type base struct {
	name     string
	options  config.Options
	sections []string // the names in it that stand for NAME, such as listener.1883
	// exempt names, by global key, the listeners for which the base sets another value on purpose.
	exempt map[string]string

	unchanged outcome
}

// Each key is set to other values beside each base. It must change what the broker does, or be
// named in an error or a report. The remedy of a report must make the key take effect, and end the
// report. A key that is reported to have no effect at all must change nothing. The report must be a
// refusal if, and only if, a port is more open than the key says.
func TestEveryKeyTakesEffectOrIsReported(t *testing.T) {
	t.Parallel()
	bases := allBases(t)
	for i := range bases {
		bases[i].unchanged = bases[i].load()
	}
	for _, k := range append(config.Keys(), config.SectionKeys()...) {
		if k.IgnoredReason != "" {
			continue
		}
		t.Run(k.Name, func(t *testing.T) {
			t.Parallel()
			works, values := false, valuesFor(t, &k)
			for _, b := range bases {
				for _, name := range b.spell(k.Name) {
					for _, value := range values {
						works = b.try(t, name, value) || works
					}
				}
			}
			if !works {
				t.Error("the key takes effect beside no base")
			}
		})
	}
}

// Several access keys at once must still yield remedies that name real keys and end the reports.
func TestRemediesOfCombinedKeys(t *testing.T) {
	t.Parallel()
	bases, random := allBases(t), rand.New(rand.NewPCG(1, 2))
	pool := strings.Fields("allowAnonymous=false allowAnonymous=true passwordFile=/p login=users login=file login=jwt,anonymous " +
		"jwtKeyFile=/k httpLoginUrl=https://h/user mqttLogin=anonymous mqttLogin=users mqttWsPort=off mqttPort=1 aclFile=/other " +
		"certificateUser=dns bindAddress=127.0.0.2 enableQuic=true mqttTlsLogin=anonymous mqttWssPort=off sslCaCertFile=/other")
	followed := 0
	for range 600 {
		b, set := bases[random.IntN(len(bases))], []string(nil)
		for range 2 + random.IntN(4) {
			line := pool[random.IntN(len(pool))]
			key, _, _ := strings.Cut(line, "=")
			set = append(slices.DeleteFunc(set, func(old string) bool { return strings.HasPrefix(old, key+"=") }), line)
		}

		o := b.load(set...)
		for _, line := range set {
			key, _, _ := strings.Cut(line, "=")
			for _, report := range o.reportsOn(key) {
				remedy, _, _ := strings.Cut(report, ", or confirm")
				fixed := b.load(slices.Concat(set, linesOf(remedy))...)
				if strings.Contains(fmt.Sprint(fixed.err, fixed.warnings), "unknown key") || slices.Contains(fixed.warnings, report) {
					t.Errorf("%s with %q: the remedy does not help: %s", b.name, set, report)
				}
				followed++
			}
		}
	}
	if followed < 100 {
		t.Errorf("only %d remedies were followed", followed)
	}
}

func TestOwnFilesHaveNoReport(t *testing.T) {
	t.Parallel()
	bases := allBases(t)
	for _, dir := range []string{"conf", "packaging/conf", "cmd/rocketmqtt/testdata/java-conf"} {
		bases = append(bases, base{name: dir, options: config.Options{ConfDir: filepath.Join("../..", dir)}})
	}
	for _, b := range bases {
		if b.options.Base != nil { // as check --save writes it
			saved := (&mosquitto.Translation{Settings: b.options.Base}).Properties("")
			bases = append(bases, base{name: b.name + ", saved", options: config.Options{ConfDir: writeDir(t, "service.conf", saved)}})
		}
	}
	for _, b := range bases {
		inImage := b.options
		inImage.Environ = config.ImageEnviron(t)
		for _, o := range []config.Options{b.options, inImage} {
			_, report, err := config.Load(o)
			if err != nil && o.Environ != nil && strings.Contains(err.Error(), "without authentication") {
				continue // the image needs a login
			} else if err != nil {
				t.Fatalf("%s: %v", b.name, err)
			}
			if got := strings.Join(report.Warnings, "\n"); strings.Contains(got, " no effect") {
				t.Errorf("%s, %q: %s", b.name, o.Environ, got)
			}
		}
	}
}

// spell returns the names that a key has in the base.
func (b *base) spell(key string) (names []string) {
	kind, field, isSection := strings.Cut(key, ".NAME.")
	if !isSection {
		return []string{key}
	}
	for _, section := range b.sections {
		if strings.HasPrefix(section, kind+".") {
			names = append(names, section+"."+field)
		}
	}
	return names
}

// outcome is the result of loading a base with further settings.
type outcome struct {
	err      error // nil if the only errors are settings without effect
	config   *config.Config
	values   []config.Value
	effect   map[string]string
	refusals []string // the errors about settings without effect
	warnings []string // includes the refusals
}

func (b *base) load(set ...string) (result outcome) {
	o := b.options
	o.Set, o.Environ = set, []string{"ROCKETMQTT_MEMORY_LIMIT=8GB"} // on any machine
	o.Validate = func(c *config.Config) config.Validation { result.config = c; return config.Validation{} }
	_, report, err := config.Load(o)
	if err != nil {
		result.refusals = strings.Split(err.Error(), "\n")[1:]
	}
	if slices.ContainsFunc(result.refusals, func(line string) bool { return !isAboutEffect.MatchString(line) }) {
		return outcome{err: err}
	}
	result.values, result.effect = report.Values, effectOf(result.config)
	result.warnings = slices.Concat(report.Warnings, result.refusals)
	return result
}

var isAboutEffect = regexp.MustCompile(` no effect (on listeners? .* )?because `)

// reportsOn returns the warnings that say that the key has no effect.
func (o *outcome) reportsOn(key string) []string {
	return slices.DeleteFunc(slices.Clone(o.warnings), func(w string) bool {
		subject, _, found := strings.Cut(w, " no effect")
		return !found || !strings.Contains(" "+subject, " "+key+" (--set)")
	})
}

// try checks one setting, and reports whether it takes effect, at least after its remedy.
func (b *base) try(t *testing.T, key, value string) (works bool) {
	line := key + "=" + value
	set := companionsOf(key)
	without, with := b.unchanged, b.load(append(set, line)...)
	if set != nil {
		if companions := b.load(set...); companions.err == nil { // they may need the key in turn
			without = companions
		}
	}
	if with.err != nil {
		field := strings.Replace(key[strings.LastIndexByte(key, '.')+1:], "Sever", "Server", 1)
		if text := with.err.Error(); !strings.Contains(text, "(--set)") && !strings.Contains(text, field) {
			t.Errorf("%s: the error for %s does not name it: %s", b.name, line, text)
		}
		return false
	}

	reports, changes := with.reportsOn(key), !maps.Equal(with.effect, without.effect)
	b.checkSeverity(t, key, value, &with)
	switch {
	case len(reports) == 0 && !changes && !asksForNothing(key, value, &without, &with):
		t.Errorf("%s: %s is silently ignored", b.name, line)
	case len(reports) > 0 && changes && !strings.Contains(reports[0], " on listener"):
		t.Errorf("%s: %s changes %s, but: %s", b.name, line, difference(without.effect, with.effect), reports[0])
	}
	if len(reports) == 0 {
		return changes
	}
	return b.follow(t, key, append(set, line), with, true)
}

// checkSeverity requires a refusal wherever a port is more open than a key says, and nowhere else.
func (b *base) checkSeverity(t *testing.T, key, value string, o *outcome) {
	open := morePermissive(o.config, key, value)
	// A listener may keep a value that the operator has written for it, if the key reaches another.
	if len(o.reportsOn(key)) == 0 {
		open = slices.DeleteFunc(open, func(name string) bool { return slices.Contains(strings.Fields(b.exempt[key]), name) })
	}
	isRefused := slices.ContainsFunc(o.reportsOn(key), func(report string) bool { return slices.Contains(o.refusals, report) })
	switch {
	case len(open) > 0 && o.refusals == nil:
		t.Errorf("%s: starts with %s=%s, although %q are more open: %q", b.name, key, value, open, o.warnings)
	case len(open) == 0 && isRefused:
		t.Errorf("%s: %s=%s is refused, although nothing is more open: %q", b.name, key, value, o.refusals)
	}
}

// asksForNothing reports whether a setting asks for the state that the base has anyway.
func asksForNothing(key, value string, without, with *outcome) bool {
	valueIn := func(o *outcome) string {
		if i := slices.IndexFunc(o.values, func(v config.Value) bool { return v.Key == key }); i >= 0 {
			return o.values[i].Value
		}
		return declaration(key).Default
	}
	if valueIn(without) == valueIn(with) {
		return true
	}

	// The listeners that the key is meant for may have its value through other keys.
	dot := strings.LastIndexByte(key, '.') + 1
	field, isShared := map[string]string{
		"login": ".Methods", "allowAnonymous": ".AllowAnonymous", "needClientAuth": ".TLS.RequireClientCert",
	}[key[dot:]]
	for name, have := range with.effect {
		if strings.HasPrefix(name, key[:dot]) && strings.HasSuffix(name, field) && strings.Trim(have, "[]") != value {
			return !isShared && value == "false" // its feature is off
		}
	}
	return true
}

var (
	declaration  = config.Declarations()
	remedyLine   = regexp.MustCompile(`--set ([^\s=]+='[^']*'|\S*[^\s,])`)
	placeholders = strings.NewReplacer("HOST:PORT", "other:1234", "PORT", "1234", "FILE", "/remedy", "URL", "https://remedy/user",
		"NUMBER", "5", "PASSWORD", "a long password", "NAME", "remedy", "'", "")
)

// linesOf returns the settings that a remedy names.
func linesOf(remedy string) (lines []string) {
	for _, match := range remedyLine.FindAllStringSubmatch(remedy, -1) {
		name, value, _ := strings.Cut(match[1], "=")
		lines = append(lines, name+"="+placeholders.Replace(value))
	}
	return lines
}

// follow applies the remedies in the reports on a key. The last item of set is the key's setting.
func (b *base) follow(t *testing.T, key string, set []string, o outcome, isFirst bool) (works bool) {
	var lines []string
	for _, report := range o.reportsOn(key) {
		_, remedy, _ := strings.Cut(report, "; ")
		remedy, confirmation, isPartial := strings.Cut(remedy, ", or confirm")
		if isPartial {
			kept := b.load(slices.Concat(set, linesOf(confirmation))...)
			if !maps.Equal(kept.effect, o.effect) || slices.Contains(kept.warnings, report) {
				t.Errorf("%s: the confirmation changes something or ends nothing: %s", b.name, report)
			}
		}
		lines = append(lines, linesOf(remedy)...)
		if lines == nil && !strings.HasPrefix(remedy, "remove ") {
			t.Errorf("%s: no remedy: %s", b.name, report)
		}
	}
	if lines == nil {
		return false
	}

	fixed := b.load(slices.Concat(lines, set)...)
	switch {
	case fixed.err != nil:
		t.Errorf("%s: the remedy of %q fails: %v", b.name, o.reportsOn(key), fixed.err)
	case len(fixed.reportsOn(key)) > 0 && isFirst:
		// A listener may bypass the method that the remedy has configured.
		return b.follow(t, key, slices.Concat(lines, set), fixed, false)
	case len(fixed.reportsOn(key)) > 0:
		t.Errorf("%s: after the remedy of %q: %q", b.name, o.reportsOn(key), fixed.reportsOn(key))
	case maps.Equal(fixed.effect, o.effect):
		t.Errorf("%s: the remedy of %q changes nothing", b.name, o.reportsOn(key))
	case !setsOwnKey(lines) && !strings.HasSuffix(set[len(set)-1], "="+declaration(key).Default):
		if keyless := b.load(slices.Concat(lines, set[:len(set)-1])...); maps.Equal(fixed.effect, keyless.effect) {
			t.Errorf("%s: the key has no effect after the remedy of %q", b.name, o.reportsOn(key))
		}
	}
	return true
}

// setsOwnKey reports whether a remedy moves a global key's value to a listener's own key.
func setsOwnKey(lines []string) bool {
	return slices.ContainsFunc(lines, regexp.MustCompile(`^(listener\.|mqtt\w*(Login|BindAddress|IPs)=)`).MatchString)
}

// companionsOf returns the settings without which a key is an error everywhere.
func companionsOf(key string) []string {
	switch key {
	case "rocketmqSecurityToken":
		return []string{"rocketmqAccessKey=companion", "rocketmqSecretKey=companion"}
	case "previousSecretKey":
		return []string{"username=companion", "secretKey=companion"}
	case "jwtKeysUrl":
		return []string{"jwtClaims=aud=companion"}
	case "httpSuperuserUrl":
		return []string{"httpLoginUrl=https://companion/user"}
	}
	pairs := [][2]string{
		{"username", "secretKey"},
		{"httpCertFile", "httpKeyFile"},
		{"consoleCertFile", "consoleKeyFile"},
		{"rocketmqAccessKey", "rocketmqSecretKey"},
		{".certFile", ".keyFile"},
	}
	for _, pair := range pairs {
		for i, name := range pair {
			if section, found := strings.CutSuffix(key, name); found && (section == "" || name[0] == '.') {
				return []string{section + pair[1-i] + "=companion"}
			}
		}
	}
	return nil
}

// valuesFor returns values that differ from the default, and from the values in the bases.
func valuesFor(t *testing.T, k *config.Key) []string {
	if k.Allowed == "true or false" {
		return []string{"true", "false"}
	}
	for _, special := range specialValues {
		if special.keys.MatchString(k.Name) {
			return special.values
		}
	}
	for _, value := range []string{
		"4321", "7", "https://other/user", "200MB", "2m", "2s", "ASYNC_FLUSH", "error", "json", "192.0.2.1", "other:1", "other", "a=b",
		"dns", "username", "status", "close", "MQTT_SYS_A_", "equal", "emqx4", "GET", "drop", "local1", "a tag=b", "never", "syslog",
		"websocket", "1.3", "1", "lazy", "local", "5",
	} {
		if k.Accepts(value) {
			return []string{value}
		}
	}
	t.Fatalf("no sample value suits %s", k.Name)
	return nil
}

type special struct {
	keys   *regexp.Regexp
	values []string
}

func valuesOf(keys string, values ...string) special {
	return special{regexp.MustCompile(keys), values}
}

// specialValues are for the keys that have more rules than Key.Accepts checks.
var specialValues = []special{
	valuesOf(`^login$`, "file", "users,anonymous"),
	valuesOf(`[Ll]ogin$`, "users", "anonymous"),
	valuesOf(`(File|Dir|Path|socket)$`, "/other"),
	valuesOf(`([Bb]ind|console|exporter)Address$`, "127.0.0.2"),
	valuesOf(`\.address$|^NAMESRV_ADDR$`, "other:1"),
	valuesOf(`\.topics$`, "other/#"),
	valuesOf(`\.secret$`, "whsec_"+strings.Repeat("A", 32)),
	valuesOf(`[Hh]eaders$`, "X-A: b"),
	valuesOf(`\.format$`, "raw"),
	valuesOf(`\.ciphers$`, "HIGH"),
	valuesOf(`^httpAclUrl$`, "https://other/topic"),
	valuesOf(`^(maxPayloadSize|highWater)$`, "2MB", "200MB"),
	valuesOf(`^nodeHeartbeatInterval$`, "500ms"),
	valuesOf(`^retentionBytes$`, "200MB"),
	valuesOf(`^store$`, "embedded"),
}

func allBases(t *testing.T) []base {
	set := func(name, lines string, sections ...string) base {
		dir := writeDir(t, "service.conf", strings.ReplaceAll(lines, " ", "\n"))
		return base{name: name, options: config.Options{ConfDir: dir}, sections: sections}
	}
	const (
		consumers = "bridge.b.address=mqtts://a,mqtts://b bridge.b.topics=a/# bridge.b.username=u bridge.b.startType=lazy " +
			"bridge.b.protocolVersion=5 bridge.c.address=c bridge.c.topics=a/# bridge.c.notifications=false " +
			"webhook.w.url=https://w/ webhook.w.topics=a/#"
		tls = "certfile /cert\nkeyfile /key\ncafile /ca\n"
	)
	named := set("named listeners", "mqttPort=off mqttWsPort=off listener.tls1.port=1 listener.tls1.certFile=/c listener.tls1.keyFile=/k "+
		"listener.tls1.caFile=/ca listener.tls1.passwordFile=/p listener.tls1.aclFile=/a "+
		"listener.tls1.proxyProtocolTrustedIPs=10.0.0.1 "+
		"listener.unix.socket=/s listener.unix.login=anonymous listener.unix.aclFile=off",
		"listener.tls1", "listener.unix")
	named.exempt = map[string]string{"allowAnonymous": "unix"}
	return []base{
		{name: "alone"},
		initBase(t, "init", setup.Options{DataDir: "/data"}),
		initBase(t, "init for a cluster", setup.Options{NameServers: "namesrv:9876", Plain: true}),
		set("hooks and tokens", "httpLoginUrl=https://h/user httpAclUrl=https://h/topic jwtKeysUrl=https://h/ jwtClaims=aud=a,iss=i "+
			"username=u password=p NAMESRV_ADDR=n:1 rocketmqAccessKey=a rocketmqSecretKey=s enableMetaModule=false"),
		set("RabbitMQ's hooks", "httpPreset=rabbitmq httpLoginUrl=https://h/user httpAclUrl=https://h/topic persistence=false "+
			"logLevel=warn"),
		set("QUIC and certificates", "enableQuic=true sslCaCertFile=/ca passwordFile=/p proxyProtocolTrustedIPs=10.0.0.1 "+consumers,
			"bridge.b", "bridge.c", "webhook.w"),
		named,
		mosquittoBase(t, "an empty mosquitto.conf", "", "listener.1883"),
		mosquittoBase(t, "anonymous mosquitto", "listener 1883\nallow_anonymous true\nacl_file /acl\n", "listener.1883"),
		mosquittoBase(t, "closed mosquitto", "listener 1883 127.0.0.1\npersistence true\n", "listener.1883"),
		mosquittoBase(t, "mosquitto with TLS", "password_file /passwords\nlistener 8883\n"+tls+"listener 8884\nprotocol websockets\n"+tls,
			"listener.8883", "listener.8884"),
		mosquittoBase(t, "mosquitto per listener", "per_listener_settings true\nlistener 1883\npassword_file /passwords\nacl_file /acl\n"+
			"use_username_as_clientid true\nlistener 1884\nlistener 8883\nrequire_certificate true\nuse_identity_as_username true\n"+tls+
			"connection hub\naddress hub\ntopic a/# out 1\n", "listener.1883", "listener.8883", "bridge.hub"),
	}
}

func writeDir(t *testing.T, name, text string) string {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

func initBase(t *testing.T, name string, o setup.Options) base {
	o.Hosts, o.User, o.Now = []string{"localhost"}, "app", time.Now()
	r, err := setup.Generate(o)
	if err != nil {
		t.Fatal(err)
	}
	conf := r.Files[len(r.Files)-1]
	return base{name: name, options: config.Options{ConfDir: writeDir(t, conf.Name, string(conf.Content))}}
}

func mosquittoBase(t *testing.T, name, text string, sections ...string) base {
	translation, err := mosquitto.Translate(filepath.Join(writeDir(t, "m.conf", text), "m.conf"), mosquitto.Flags{})
	if err != nil {
		t.Fatal(err)
	}
	return base{name: name, options: config.Options{Base: translation.Settings}, sections: sections}
}

func difference(a, b map[string]string) (names []string) {
	for name, value := range b {
		if a[name] != value {
			names = append(names, name)
		}
	}
	return names[:min(len(names), 5)]
}

// flatten adds the leaf fields of a value to all, by their dotted paths.
func flatten(all map[string]string, path string, v reflect.Value) {
	switch {
	case v.Kind() == reflect.Pointer && !v.IsNil():
		flatten(all, path, v.Elem())
	case v.Kind() == reflect.Struct:
		for i := range v.NumField() {
			if f := v.Type().Field(i); f.Anonymous {
				flatten(all, path, v.Field(i))
			} else if f.IsExported() {
				flatten(all, path+"."+f.Name, v.Field(i))
			}
		}
	case v.Kind() == reflect.Map && v.Type().Elem().Kind() == reflect.Pointer:
		for _, key := range v.MapKeys() {
			flatten(all, path+"."+key.String(), v.MapIndex(key))
		}
	default:
		all[path] = fmt.Sprint(v)
	}
}
