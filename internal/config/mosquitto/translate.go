// Package mosquitto translates a mosquitto.conf into our configuration keys.
//
// It knows the directives of mosquitto 1.6, 2.0 and 2.1. Where the versions disagree, the meaning
// of 2.0 applies. So do its defaults, except for those that lose messages. Each directive has one
// row in directives.go, and is either translated, ignored with a warning, or rejected because
// ignoring it would weaken security.
//
// The translation has two steps. parse.go sorts the lines into blocks, as mosquitto does: the
// global options, each listener, each bridge and each plugin. The other files turn those blocks
// into settings, and effects.go reports the lines that they have not used. Package config validates
// the settings like those from any other source.
package mosquitto

import (
	"errors"
	"fmt"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
)

// FileName is the usual name of mosquitto's configuration file.
const FileName = "mosquitto.conf"

// Flags holds the command-line flags of mosquitto that affect its configuration.
type Flags struct {
	Ports   []uint16 // -p: the local ports to use if the file defines no listener
	Verbose bool     // -v: log everything
	Quiet   bool     // -q: log nothing, even with -v

	PersistenceLocation string // the value of PersistenceVariable
}

// PersistenceVariable is the environment variable that overrides persistence_location.
const PersistenceVariable = "MOSQUITTO_PERSISTENCE_LOCATION"

// Translation is the equivalent of a mosquitto.conf.
type Translation struct {
	Path     string           // of the main file
	Settings []config.Setting // each key appears once, and the paths that lines name are absolute

	// Warnings describes the lines that have no effect, or not their full effect. Such a line is an
	// error instead if the broker would be more open than it says.
	Warnings []string
	// Overridden describes the lines that a later file replaces, unless they restrict access.
	Overridden []string

	// Database is the path of mosquitto's own database, which may not exist. It is empty unless
	// the file says persistence true.
	Database string
	// DataDir is the setting dataDir, or empty. After an error, it follows from the valid lines.
	DataDir string
}

// Translate reads the mosquitto.conf at path and the files that it includes. The Translation is
// never nil. If there is an error, it wraps config.ErrInvalid and lists every problem, and only
// Warnings and DataDir are set.
func Translate(path string, flags Flags) (*Translation, error) {
	return translate(path, flags, osFiles{})
}

// fromDefault is the source of a setting that no line of the file asks for.
const fromDefault = config.MosquittoDefault

// fromNoListener is the source of the settings that apply because the file defines no listener.
const fromNoListener = "mosquitto's default without a listener"

type translator struct {
	Translation
	effects
	flags      Flags
	files      files
	directives map[string]*directive // by name, including alternative names
	errs       []error

	global          *block
	defaultListener *block // the listener options that precede the first listener line of a file
	listeners       []*block
	bridges         []*block
	plugins         []*plugin
	hasSecurity     bool // a directive of scope security has been read

	opened []openedListener // the listeners that have been translated
}

type openedListener struct {
	block  *block
	prefix string // of its keys
}

func translate(path string, flags Flags, from files) (*Translation, error) {
	t := &translator{
		Translation: Translation{Path: path}, flags: flags, files: from, directives: index(),
		global: newBlock(entry{}), defaultListener: newBlock(entry{from: fromDefault}),
		effects: effects{used: map[string]bool{}, causes: map[string]cause{}},
	}
	t.parseFile(path, true)
	t.applyPlugins()
	if len(t.errs) == 0 { // a skipped line would cause misleading errors about the others
		t.translateListeners()
		t.translateGlobal()
		t.translateBridges()
	}
	t.rejectGoAuth()
	if len(t.errs) == 0 {
		t.reportUnused()
	}
	if len(t.errs) > 0 {
		t.translatePersistence() // commands still have to find a running broker
		failed := &Translation{Path: path, Warnings: t.Warnings, DataDir: t.DataDir}
		return failed, fmt.Errorf("%w:\n%w", config.ErrInvalid, errors.Join(t.errs...))
	}
	return &t.Translation, nil
}

// set adds a setting, which puts the line at from into effect.
func (t *translator) set(key, value, from string) {
	t.use(entry{from: from})
	t.offer(key, value, from)
}

// offer adds a setting whose effect depends on other lines.
func (t *translator) offer(key, value, from string) {
	t.Settings = append(t.Settings, config.Setting{Key: key, Value: value, From: from})
}

// setDirect translates the directives of a block that have a key of their own. The prefix is that
// of the block's section.
func (t *translator) setDirect(prefix string, b *block, of scope) {
	for _, d := range directives() {
		e := b.get(d.name())
		if e.value == "" {
			e = entry{value: d.fallback, from: fromDefault}
		}
		if d.key == "" || d.scope != of || e.value == "" {
			continue
		}
		if d.convert != nil {
			var err error
			e.value, err = d.convert(e.value)
			if err != nil {
				t.fail(e, "%v", err)
			}
		}
		t.set(prefix+d.key, e.value, e.from)
	}
}

// fail and warn report a problem with a line. They name the directive but not its value, which may
// be a secret.
func (t *translator) fail(e entry, format string, args ...any) {
	t.errs = append(t.errs, errors.New(e.describe(format, args...)))
}

func (t *translator) warn(e entry, format string, args ...any) {
	t.Warnings = append(t.Warnings, e.describe(format, args...))
}
