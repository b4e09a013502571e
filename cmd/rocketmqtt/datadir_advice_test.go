package main

import (
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/rocketmqtt/rocketmqtt/internal/testsupport/testutil"
)

const setDataDir = `level=WARN .*set (dataDir=[^"]+)`

func TestAdviceFindsStoreBehindLink(t *testing.T) {
	const link = "mkdir settings; mv conf settings/mqtt; ln -s settings/mqtt conf"
	for name, tt := range map[string]struct{ dataDir, script, conf string }{
		"a link replaces conf":   {"", link, "conf"},
		"the link's target":      {"", link, "settings/mqtt"},
		"a target named conf":    {"", "mkdir a; mv conf a; ln -s $PWD/a/conf conf", "conf/"},
		"a link to that link":    {"", link + "; mkdir etc; ln -s ../conf etc/mqtt", "etc/mqtt"},
		"a link of another name": {"", "mkdir a; mv conf a; ln -s a/conf etc", "etc"},
		"the state directory":    {"dataDir=${stateDir}\n", link, "conf"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := newMachine(t)
			m.expect("init", exitOK)
			m.set("conf/service.conf", tt.dataDir+anyPorts)
			m.fillStore("--conf conf")
			m.follow("set -e; " + tt.script)

			// The first startup creates an empty store, which does not end the warning.
			flags := "--conf " + tt.conf
			line := advised(t, m.startOnce(flags), setDataDir)
			if again := advised(t, m.startOnce(flags), setDataDir); again != line {
				t.Errorf("the advice changed from %s to %s", line, again)
			}
			m.set(tt.conf+"/service.conf", line)
			m.expectStore(flags)
		})
	}
}

func TestStoreBesideTargetOfLinkStaysInUse(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.expect("init", exitOK)
	m.set("conf/service.conf", anyPorts)
	m.follow("mkdir settings && mv conf settings && ln -s settings/conf conf")
	m.fillStore("--conf conf")
	m.expectStore("--conf conf")

	m.startOnce(quickStart)
	unused := advised(t, m.startOnce("--conf conf"), `the store in (\S+) is not used.*move that store away`)
	testutil.Must(t, os.Rename(unused, m.state))
	m.expectStore("--conf conf")
}

// The init of version 0.6 wrote an absolute dataDir, which stays behind when an installation moves.
func TestAdviceFindsStoreOfMovedInstallation(t *testing.T) {
	for i, tt := range []struct{ conf, script, want string }{
		{"conf", "mv ../state data", "dataDir=${confDir}/../data"},
		{"mqtt", "mv ../state mqtt/data", "dataDir=${confDir}/data"},
		{"conf", "mv ../state data && mv conf ../etc && ln -s ../etc/conf conf", "/home/data"},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			m, flags := newMachine(t), "--conf "+tt.conf
			m.follow("mkdir " + tt.conf)
			m.write(m.home+"/"+tt.conf+"/service.conf", noPorts+"dataDir="+m.state+"\n")
			m.fillStore(flags)
			m.follow(tt.script)

			line := advised(t, m.startOnce(flags), setDataDir)
			if !strings.HasSuffix(line, tt.want) {
				t.Errorf("got %s, want %s", line, tt.want)
			}
			m.set(tt.conf+"/service.conf", line)
			m.expectStore(flags)
		})
	}
}

func TestAdviceForForgottenFlags(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.follow("mkdir config")
	m.write(m.home+"/config/service.conf", noPorts+"dataDir="+m.state+"\n")
	m.fillStore("--conf config")

	log := m.startOnce(quickStart)
	m.expectStore(advised(t, log, `is not used, because .*pass (--conf \S+)`))
	m.follow("rm -r config")
	m.expectStore(quickStart + " " + advised(t, log, `empty store.*or pass (--data-dir)`) + " " + m.state)
}

func TestAdviceForDataDirOfCluster(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.follow("mkdir data && echo rocketmq >data/store")
	flag := advised(t, m.expect("serve "+quickStart, exitFailed), `another directory with (--data-dir)`)
	m.startOnce(quickStart + " " + flag + " other")
}

func TestAdviceImportsDatabaseInDataDir(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	db, err := os.ReadFile("../../internal/ops/transfer/mosquittodb/testdata/2.0.11.db")
	testutil.Must(t, err)
	m.follow("mkdir 'my fleet'")
	m.write(m.conf+"/service.conf", noPorts+"dataDir="+m.home+"/my fleet\n")
	flags := " --conf " + m.conf
	m.startOnce(flags)
	m.write(m.home+"/my fleet/mosquitto.db", string(db))

	command := advised(t, m.expect("check"+flags, exitOK), `only into a new standalone store.*run (.*) with the broker's other flags`)
	count := advised(t, m.follow(command+flags), `([1-9]\d*) retained`)
	testutil.Must(t, os.Rename(m.home+"/my fleet/mosquitto.db", m.state))
	log, stop := m.serve(m.home, flags)
	defer stop()
	if strings.Contains(log, "mosquitto.db") {
		t.Errorf("the startup log is:\n%s", log)
	}
	m.expect("retained count"+flags, exitOK, count+"\n")
	m.expectNoStrayData()
}
