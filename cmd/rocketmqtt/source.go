package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/config/mosquitto"
	"github.com/rocketmqtt/rocketmqtt/internal/node"
)

// source holds the flags that specify where the configuration comes from.
type source struct {
	Conf    string   `placeholder:"PATH" aliases:"config-file" env:"ROCKETMQTT_CONF" help:"Directory that contains service.conf, connect.conf or meta.conf (Java properties), or a mosquitto.conf."`
	DataDir string   `placeholder:"DIR" help:"Data directory; short for --set dataDir=DIR."`
	Set     []string `placeholder:"KEY=VALUE" sep:"none" help:"Set a configuration key. May be repeated."`

	// The methods in locate.go fill in the remaining fields.
	located bool
	service *service // nil unless the command concerns the installed service
	workDir string   // the broker's working directory, if it is not ours

	isServing bool // the broker is running in this process

	note       string // about the choice of the broker
	refusal    error  // if set, the command must not change or copy the broker
	notRunning error  // if set, the broker that answers in dataDir is the wrong one
}

// loaded is the result of loading a configuration.
type loaded struct {
	options     config.Options
	cfg         *config.Config         // nil after an error
	report      *config.Report         // never nil
	translation *mosquitto.Translation // nil unless --conf is a mosquitto.conf
}

func (s *source) load() (*config.Config, *config.Report, error) {
	l, err := s.loadWith(brokerFlags{})
	return l.cfg, l.report, err
}

// loadWith loads the configuration from our conf files or from a mosquitto.conf.
func (s *source) loadWith(flags brokerFlags) (loaded, error) {
	if s.Conf != "" { // otherwise, only selectBroker looks beyond ./data
		s.locate(toAsk)
	}
	l, err := s.collect(flags)
	if err != nil {
		return l, err
	}
	load := node.LoadConfig
	if s.isServing {
		load = node.ReloadConfig
	}
	l.cfg, l.report, err = load(l.options)
	if errors.Is(err, fs.ErrPermission) && s.service != nil && !s.service.isReadable() {
		return l, fmt.Errorf("%s; run this command with sudo", s.service.describePrivacy())
	}
	if s.Conf == "" {
		l.report.Warnings = append(l.report.Warnings, unusedConfWarnings(usualConfDirs())...)
	}
	if err == nil && l.options.ConfDir != "" && !setsDataDir(l.options) {
		l.report.Warnings = append(l.report.Warnings, unusedStoreWarnings(l.cfg, l.options)...)
	}
	return l, err
}

// collect fills in the options for loading, and translates a mosquitto.conf.
func (s *source) collect(flags brokerFlags) (l loaded, err error) {
	o := config.Options{DataDir: s.DataDir, Set: s.Set, Environ: os.Environ(), WorkDir: s.workDir, Home: homeDir()}
	o.HasStore = func(dir string) bool { return node.StoreMarker(dir) != "" }
	if s.service != nil {
		o = s.service.complete(o)
	}
	l.report = &config.Report{}
	path, err := findMosquittoConf(s.Conf)
	switch {
	case err != nil:
		return l, err
	case slices.Contains(flags.Port, 0):
		return l, errors.New("-p: want a port from 1 to 65535")
	case path != "":
		l.translation, err = mosquitto.Translate(path, mosquitto.Flags{
			Ports: flags.Port, Verbose: flags.Verbose, Quiet: flags.Quiet, PersistenceLocation: os.Getenv(mosquitto.PersistenceVariable),
		})
		l.report.Warnings = l.translation.Warnings
		t := l.translation
		o.Base, o.Warnings, o.Overridden, o.Predecessor = t.Settings, t.Warnings, t.Overridden, t.Predecessor()
	case len(flags.Port) > 1:
		return l, errors.New("-p may be repeated only with a mosquitto.conf; see docs/guides/listeners.md for more ports")
	default:
		o.ConfDir, o.Set = s.Conf, append(flags.settings(), o.Set...)
	}
	l.options = o
	return l, err
}

// dataDir returns the value of dataDir, even if other keys are invalid. If a line or a file that
// might set it cannot be read, it returns only the directory of a broker that is running.
func (s *source) dataDir() (dir string, ok bool) {
	l, err := s.collect(brokerFlags{})
	switch {
	case err == nil:
	case l.translation != nil:
		l.options.Base = []config.Setting{{Key: "dataDir", Value: l.translation.DataDir}}
	default:
		return "", false
	}
	dir, isCertain := config.DataDir(l.options)
	if (isCertain && err == nil) || setsDataDir(l.options) {
		return dir, true
	}

	// A broker that does not announce its configuration may be the quick start's in ./data.
	a, isKnown := findBrokerIn(dir)
	if (isKnown && isSameConf(a.conf, s.Conf)) || (!isKnown && filepath.IsAbs(dir) && isAnswering(dir)) {
		return dir, true
	}
	return "", false
}

// setsDataDir reports whether a flag or a variable overrides the dataDir of the conf files.
func setsDataDir(o config.Options) bool {
	unset := config.Setting{Key: "dataDir", Value: "unset"}
	dir, isCertain := config.DataDir(config.Options{Base: []config.Setting{unset}, DataDir: o.DataDir, Set: o.Set, Environ: o.Environ})
	return isCertain && dir != unset.Value
}
