package config

import (
	"cmp"
	"fmt"
	"strings"
)

// reportDifferences lists how this broker behaves differently from the Java proxy with the same
// conf files. It covers the keys that the files set, the defaults that differ, and behavior that no
// key controls.
//
// It lists nothing unless the files were written for the Java proxy. Such files are easy to
// recognize, because the Java proxy requires some keys that this broker ignores, such as
// eventNotifyRetryTopic and metaAddr.
func (l *loader) reportDifferences() {
	if !l.isJavaConf() {
		return
	}
	for i := range l.keys {
		k := &l.keys[i]
		s, said := l.settings[k.Name]
		switch {
		case said && s.file != "" && k.JavaDifference != "":
			l.addDifference("%s (%s) %s", k.Name, s.from, k.JavaDifference)
		case !said && k.JavaDefault != "":
			l.addDifference("%s is not set: the default is %s, and the Java proxy's is %s", k.Name,
				cmp.Or(k.Default, k.value(l.config)), k.JavaDefault)
		}
	}
	l.reportGeneralDifferences()
}

func (l *loader) addDifference(format string, args ...any) {
	l.report.JavaDifferences = append(l.report.JavaDifferences, fmt.Sprintf(format, args...))
}

// isJavaConf reports whether the conf files set a key that only the Java proxy uses.
func (l *loader) isJavaConf() bool {
	for name, s := range l.settings {
		if s.file != "" && l.index[name].Java && l.index[name].IgnoredReason != "" {
			return true
		}
	}
	return false
}

// reportGeneralDifferences lists the differences in ports, processes and stored data.
func (l *loader) reportGeneralDifferences() {
	c := l.config
	if onLoopback(c.Listeners.BindAddress) {
		l.addDifference("clients can connect only from this machine (%s=%s); the Java proxy accepts them from anywhere",
			l.withSource("bindAddress"), strings.Join(c.Listeners.BindAddress, ","))
	}
	if c.Metrics.Enabled && onLoopback(c.Metrics.Address) {
		l.addDifference(
			"metrics and health checks are reachable only from this machine (%s=%s); the Java proxy serves them on all interfaces",
			l.withSource("exporterAddress"), strings.Join(c.Metrics.Address, ","))
	}
	if c.Store.Type == StoreRocketMQ {
		l.addDifference(
			"startup waits until RocketMQ is available; topics are created automatically, filters need not be registered, " +
				"and brokers need neither enableLmq nor enableMultiDispatch")
	}
	l.addDifference("port 7001 is not opened, because nodes communicate only through RocketMQ")
	if c.Meta.Enabled {
		l.addDifference(
			"no meta process is started: the broker itself stores retained messages and wills, " +
				"and does not import those of a Java meta service")
	} else {
		l.addDifference("no meta process is started, and %s is false: retained messages and wills are rejected",
			l.withSource("enableMetaModule"))
	}
	l.addDifference(
		"the conf files are read at startup, and SIGHUP reloads only some keys; " +
			"the Java proxy checks them for changes every 3 s")
}
