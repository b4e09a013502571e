package config

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/rocketmqtt/rocketmqtt/internal/base/container"
	"github.com/rocketmqtt/rocketmqtt/internal/base/textutil"
)

// Options lists the sources of a configuration. The zero value yields the defaults.
type Options struct {
	ConfDir string   // directory of the conf files; if empty, none are read
	DataDir string   // like --set dataDir=..., but with a higher precedence
	Set     []string // "key=value"
	Environ []string // "NAME=value", as returned by os.Environ
	WorkDir string   // the base of a relative dataDir; if empty, dataDir stays relative
	Home    string   // what ~ means in a path; if empty, ~ is an ordinary name
	Host    *Host    // if nil, the machine that the process runs on

	// Functions names what a program that embeds the broker decides by itself.
	Functions Functions

	// HasStore reports whether a directory holds a store. It may be nil.
	HasStore func(dir string) bool

	// Base holds settings that were translated from another file format. They rank below the conf
	// files.
	Base []Setting
	// Warnings holds the warnings of the translation. They come first in the Report.
	Warnings []string
	// Overridden comes first in Report.Overridden.
	Overridden []string
	// Predecessor becomes Store.Predecessor.
	Predecessor *Predecessor

	// Validate checks the things that can only be checked by loading them, such as certificates and
	// password files. It is called once every key has a valid value, even if the keys contradict
	// each other, so that all errors are reported together. If it is nil, Load reads no files other
	// than the conf files. node.LoadConfig sets this field.
	Validate func(*Config) Validation
}

// Setting is one entry of Options.Base.
type Setting struct {
	Key, Value string
	From       string // source for messages, such as "mosquitto.conf:12"
}

// MosquittoDefault is the Setting.From of a value that no line of a mosquitto.conf asks for.
const MosquittoDefault = "mosquitto's default"

// Host is the machine or container that a configuration is for.
type Host struct {
	Name        string // empty if it is unknown
	IsContainer bool
}

func (o *Options) host() Host {
	if o.Host != nil {
		return *o.Host
	}
	name, _ := os.Hostname()
	return Host{Name: name, IsContainer: container.Detect()}
}

// Value is one setting in the effective configuration.
type Value struct {
	Key    string
	Value  string // masked when the key is a secret
	Source string // where the key was set, or the reason for its default
}

// Report is a human-readable description of the result of Load.
type Report struct {
	Values          []Value  // every key that has an effect, in the order of Keys
	Access          []string // who can connect to each port
	Limits          []string // limits that apply to clients
	Ignored         []string // keys that were set but have no effect, with the reasons
	JavaDifferences []string // differences from the Java proxy, if the files were written for it
	Overridden      []string // settings that a source with a higher precedence has put out of use
	Warnings        []string // likely mistakes

	set []string // the keys that a source has set
}

// Load reads, validates and completes a configuration. The Report is never nil. If the
// configuration is invalid, the Config is nil and the error wraps ErrInvalid and lists every
// problem, one per line.
func Load(o Options) (*Config, *Report, error) {
	l := load(o, nil)
	// Versions up to 0.3 ignored enableQuic, so it must not make their configurations invalid.
	if len(l.errs) > 0 && l.config.servesQUIC() {
		if without := load(o, l.errs[0]); len(without.errs) == 0 {
			l = without
		}
	}
	if len(l.errs) == 0 {
		l.reportUnused(o.ConfDir)
	}
	if len(l.errs) > 0 {
		return nil, l.report, fmt.Errorf("%w:\n%w", ErrInvalid, errors.Join(l.errs...))
	}
	l.reportValues()
	l.config.Settings = l.report.Values
	l.report.Access, l.report.Limits = l.describePorts(), l.config.describeLimits()
	return l.config, l.report, nil
}

// DataDir returns dataDir even if other keys are invalid, so that commands can still reach a broker
// whose files are being edited. dir is uncertain if a part of a source cannot be read, because that
// part might set the key.
func DataDir(o Options) (dir string, isCertain bool) {
	l := newLoader(o)
	layers := l.layers(o)
	isCertain = len(l.errs) == 0
	l.applyLayers(layers, &o)
	return l.config.Store.DataDir, isCertain
}

func newLoader(o Options) *loader {
	return &loader{
		keys:     Keys(),
		host:     o.host(),
		config:   &Config{Auth: Auth{Functions: o.Functions}, Store: Store{Predecessor: o.Predecessor}},
		report:   &Report{Warnings: slices.Clone(o.Warnings), Overridden: slices.Clone(o.Overridden)},
		settings: map[string]setting{},
		reasons:  map[string]string{},
	}
}

// applyLayers gives each key its value.
func (l *loader) applyLayers(layers [][]setting, o *Options) {
	l.declareSections(layers)
	l.index = index(l.keys)
	l.applyDefaults()
	for i, settings := range layers {
		l.applyLayer(settings, imageLayer+layer(i))
	}
	l.preferVolume(layers[0], o)
	l.keepEarlierStore(o)
	l.apply(o)
	if o.WorkDir != "" {
		l.config.Store.DataDir = resolve(o.WorkDir, l.config.Store.DataDir)
	}
}

// load does the work of Load. A non-nil noQUIC is the reason to turn the predefined QUIC listener
// off.
func load(o Options, noQUIC error) *loader {
	l := newLoader(o)
	l.applyLayers(l.layers(o), &o)
	if noQUIC != nil {
		l.turnOffQUIC(noQUIC)
	}
	if len(l.errs) == 0 { // checking keys against each other is pointless if one is invalid
		l.complete(o.ConfDir)
		l.validate(o.Validate)
		l.reportDifferences()
	}
	return l
}

// layer identifies a source of settings. A higher one takes precedence.
type layer int

// The layers of --set and --data-dir follow these. The zero value stands for a key's default.
const (
	imageLayer layer = iota + 1
	baseLayer
	filesLayer
	envLayer
)

// override is a setting that a later one has replaced.
type override struct {
	key     *Key
	old, by setting
}

type loader struct {
	keys     []Key
	host     Host
	index    map[string]*Key
	config   *Config
	report   *Report
	settings map[string]setting // the setting with the highest precedence, by Key.Name
	reasons  map[string]string  // explanation of each derived value, by Key.Name
	entries  map[string]int     // see Validation.Entries
	errs     []error

	overridden []override
}

// maxErrors limits the output and the work for a file that is no configuration at all.
const maxErrors = 100

func (l *loader) fail(format string, args ...any) {
	if len(l.errs) < maxErrors {
		l.errs = append(l.errs, fmt.Errorf(format, args...))
	}
}

func (l *loader) warn(format string, args ...any) {
	l.report.Warnings = append(l.report.Warnings, fmt.Sprintf(format, args...))
}

func (l *loader) applyDefaults() {
	for i := range l.keys {
		k := &l.keys[i]
		if k.Default == "" {
			continue
		}
		if err := k.set(l.config, k.Default); err != nil {
			l.fail("default of %s: %w", k.Name, err)
		}
	}
}

// layers returns the settings of each source, from lowest to highest precedence.
func (l *loader) layers(o Options) [][]setting {
	var base, files, set []setting
	for _, s := range o.Base {
		base = append(base, setting{key: s.Key, value: s.Value, from: s.From})
	}
	if o.ConfDir != "" {
		read, warnings, errs := readDir(o.ConfDir)
		files, l.report.Warnings, l.errs = read, append(l.report.Warnings, warnings...), append(l.errs, errs...)
	}
	for _, s := range o.Set {
		k, v, ok := strings.Cut(s, "=")
		if !ok {
			l.fail("--set %s: want key=value", l.showKey(s))
			continue
		}
		set = append(set, setting{key: strings.TrimSpace(k), value: v, from: "--set"})
	}
	environ, services := withoutServices(o.Environ)
	if len(services) > 0 {
		l.warn("ignoring variables that Kubernetes set for Services: %s (set enableServiceLinks: false to remove them)",
			strings.Join(services, ", "))
	}
	image, environ := splitImage(environ)
	layers := [][]setting{readEnv(image, imagePrefix, l.keys), base, files, readEnv(environ, envPrefix, l.keys), set}
	if o.DataDir != "" {
		layers = append(layers, []setting{{key: "dataDir", value: o.DataDir, from: "--data-dir"}})
	}
	return layers
}

// isDirective reports whether the value of a key comes from a line of a mosquitto.conf.
func (l *loader) isDirective(key string) bool {
	s := l.settings[key]
	return s.layer == baseLayer && s.from != MosquittoDefault
}

// applyLayer overrides the settings collected so far with those of one source.
func (l *loader) applyLayer(settings []setting, source layer) {
	for _, s := range settings {
		if len(l.errs) >= maxErrors {
			return
		}
		k := l.find(s.key)
		if k == nil {
			l.rejectUnknown(s)
			continue
		}

		s.layer = source
		switch old, isSet := l.settings[k.Name]; {
		case old.layer == source:
			l.reportRepeated(override{k, old, s})
		case isSet && k.IgnoredReason == "":
			l.overridden = append(l.overridden, override{k, old, s})
		}
		l.settings[k.Name] = s
	}
}

// apply parses the collected settings into the Config.
func (l *loader) apply(o *Options) {
	for i := range l.keys {
		k := &l.keys[i]
		s, ok := l.settings[k.Name]
		if !ok {
			continue
		}
		// secrets read from files often end with a newline
		s.value = strings.TrimRight(s.value, "\r\n")
		value := strings.TrimSpace(s.value)
		if value == "" {
			delete(l.settings, k.Name)
			l.reasons[k.Name] = "default (empty in " + s.from + ")"
			continue
		}
		if k.IgnoredReason != "" {
			l.report.Ignored = append(l.report.Ignored, fmt.Sprintf("%s (%s): %s", k.Name, s.from, k.IgnoredReason))
			continue
		}
		if k.KeepSpaces && value != s.value {
			l.warn("%s: %s has leading or trailing whitespace, which is part of the value", s.from, k.Name)
			value = s.value
		}
		if !k.FreeText {
			value = unquoted(value)
		} else if why := likelyMistake(value); why != "" && k.suspect == nil {
			l.warn("%s: %s %s", s.from, k.Name, why)
		}

		var err error
		if k.isPath {
			value, err = o.expandPath(k.Name, value)
		}
		if err := cmp.Or(err, k.set(l.config, value)); err != nil {
			l.fail("%s: %s=%s: %w", s.from, k.Name, quoteValue(k, value), err)
		} else if k.suspect != nil {
			if why := k.suspect(l.config); why != "" {
				l.warn("%s: %s %s", s.from, k.Name, why)
			}
		}
	}
}

// quoteValue formats an invalid value for an error message. The result is short, fits on one line
// and contains no secret.
func quoteValue(k *Key, value string) string {
	const maxBytes = 80
	if k.Secret {
		return hidden
	}
	value = k.mask(value)
	if len(value) > maxBytes {
		value = textutil.Truncate(value, maxBytes) + "..."
	}
	return fmt.Sprintf("%q", value)
}

// withSource returns the key's name followed by its source in parentheses.
func (l *loader) withSource(key string) string {
	if s, ok := l.settings[key]; ok {
		if k := l.index[key]; k != nil && slices.Contains(k.Aliases, s.key) {
			key = s.key
		}
		return fmt.Sprintf("%s (%s)", key, s.from)
	}
	return key + " (default)"
}

// spelledLike returns the name of a key in the form that the operator used for another key, which
// is the first argument. If that other key was set through the environment, as is typical in
// containers, the result is the name of an environment variable. Otherwise it is the plain key
// name.
func (l *loader) spelledLike(said, key string) string {
	if strings.HasPrefix(l.settings[said].from, envPrefix) {
		return envPrefix + envName(key)
	}
	return key
}

// isSet reports whether any of the keys has a non-empty value from any source.
func (l *loader) isSet(keys ...string) bool {
	return slices.ContainsFunc(keys, func(k string) bool { _, ok := l.settings[k]; return ok })
}

func (l *loader) reportValues() {
	for i := range l.keys {
		k := &l.keys[i]
		if k.IgnoredReason != "" {
			continue
		}
		source := "default"
		if s, ok := l.settings[k.Name]; ok {
			source = s.from
			l.report.set = append(l.report.set, k.Name)
		}
		if why, ok := l.reasons[k.Name]; ok {
			source = why
		}
		if k.field != "" && source == "default" { // a section has too many keys to list them all
			continue
		}
		l.report.Values = append(l.report.Values, Value{k.Name, k.value(l.config), source})
	}
}
