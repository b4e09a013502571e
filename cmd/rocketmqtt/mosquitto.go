package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/rocketmqtt/rocketmqtt/internal/config"
	"github.com/rocketmqtt/rocketmqtt/internal/config/mosquitto"
)

// brokerFlags holds the flags of the mosquitto broker, other than -c.
type brokerFlags struct {
	Port    []uint16 `short:"p" placeholder:"PORT" help:"Port for MQTT over TCP. With a mosquitto.conf, it applies only if the file defines no listener, and may be repeated."`
	Verbose bool     `short:"v" help:"Log everything, including debug messages, connections and subscriptions."`
	Quiet   bool     `short:"q" help:"Log nothing."`
}

// addShortConfFlag lets -c stand for --conf, as in mosquitto. The clients are left out, because -c
// has another meaning in mosquitto_pub and mosquitto_sub.
func addShortConfFlag(commands []*kong.Node) {
	for _, command := range commands {
		taken := slices.ContainsFunc(command.Flags, func(f *kong.Flag) bool { return f.Short == 'c' || f.Name == "host" })
		if i := slices.IndexFunc(command.Flags, func(f *kong.Flag) bool { return f.Name == "conf" }); i >= 0 && !taken {
			command.Flags[i].Short = 'c'
		}
		addShortConfFlag(command.Children)
	}
}

// settings returns the meaning of the flags if there is no mosquitto.conf.
func (f brokerFlags) settings() (set []string) {
	for _, port := range f.Port {
		set = append(set, fmt.Sprint("mqttPort=", port))
	}
	if f.Verbose {
		set = append(set, "logLevel=debug", "logConnections=true", "logSubscriptions=true")
	}
	if f.Quiet {
		set = append(set, "logDestinations="+config.LogToNone)
	}
	return set
}

// testConfig handles --test-config. Unlike check, it prints only problems and mosquitto's result.
func (s *serveCommand) testConfig(stdout, stderr io.Writer) (code int) {
	if s.Conf == "" {
		printError(stderr, errors.New("--test-config needs a configuration: add -c FILE"))
		return exitUsage
	}
	l, err := s.loadWith(s.brokerFlags)
	printWarnings(stderr, l.report)
	if err != nil {
		printError(stderr, err)
		return exitUsage
	}
	if !s.Quiet {
		_, _ = fmt.Fprintln(stdout, "Configuration file is OK.")
	}
	return exitOK
}

// findMosquittoConf returns the mosquitto.conf that --conf refers to, or "" if it refers to our
// own conf files. A file of any name is a mosquitto.conf, because we read only directories.
func findMosquittoConf(conf string) (string, error) {
	ours := []string{config.ConnectConf, config.ServiceConf, config.MetaConf}
	exists := func(name string) bool { _, err := os.Stat(filepath.Join(conf, name)); return err == nil }
	info, err := os.Stat(conf)
	switch isDir := err == nil && info.IsDir(); {
	case isDir && exists(mosquitto.FileName) && !slices.ContainsFunc(ours, exists):
		return filepath.Join(conf, mosquitto.FileName), nil
	case isDir, err != nil && filepath.Ext(conf) != ".conf":
		return "", nil
	case slices.Contains(ours, filepath.Base(conf)):
		return "", fmt.Errorf("--conf %s: name the directory that contains this file, %s", conf, filepath.Dir(conf))
	}
	return conf, nil
}

// writeTranslation prints a translated mosquitto.conf as a valid conf file. Everything else that
// check reports is in comments.
func writeTranslation(w io.Writer, l loaded) error {
	var report strings.Builder
	summary := *l.report
	summary.Values = nil
	if err := summary.Write(&report); err != nil {
		return err
	}
	settings := ""
	if l.cfg != nil {
		settings = mosquitto.Comment("The translation of "+l.translation.Path+". To use it without that file, add --save DIR.") +
			"\n" + l.translation.Properties("") + "\n"
	}
	_, err := io.WriteString(w, settings+mosquitto.Comment(strings.TrimPrefix(report.String(), "\n")))
	return err
}

// saveTranslation writes the conf files of a translation into dir. It never replaces a file.
func saveTranslation(dir string, t *mosquitto.Translation) error {
	names := []string{config.ConnectConf, config.ServiceConf}
	for _, name := range names {
		if _, err := os.Lstat(filepath.Join(dir, name)); err == nil {
			return fmt.Errorf("--save: %s already exists", filepath.Join(dir, name))
		}
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	for _, name := range names {
		text := mosquitto.Comment("Translated from "+t.Path+".") + "\n" + t.Properties(name)
		// may hold a bridge's password
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			return err
		}
	}
	return nil
}
