package main

import "testing"

func TestCommandsFindTheBrokerOfTheirConf(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.write(m.conf+"/service.conf", noPorts)
	conf := " --conf " + m.conf
	_, stop := m.serve(m.state, conf)
	m.expect("status"+conf, exitOK, "healthy")
	m.expect("backup copy.tar"+conf, exitOK, "the data directory is "+m.state+"/data\n")
	m.expect("restore copy.tar --force"+conf, exitFailed, m.state+"/data")
	m.expect("status", exitFailed)
	stop()
	m.expect("status"+conf, exitFailed)
	m.expectNoStrayData()
}

func TestCommandsTellBrokersApart(t *testing.T) {
	t.Parallel()
	m, other := newMachine(t), newMachine(t)
	m.write(m.conf+"/service.conf", noPorts)
	m.write(other.conf+"/service.conf", noPorts)
	a, b := " --conf "+m.conf, " --conf "+other.conf
	const ban = "bans add client stolen --yes"
	uses := func(flags, dir string) {
		t.Helper()
		m.expect("backup copy.tar"+flags, exitOK, "the data directory is "+dir+"\n")
	}

	// Two brokers share the first configuration, and the later one is here.
	_, stopFirst := m.serve(m.state, a)
	_, stopLocal := m.serve(m.home, a)
	uses(a, m.home+"/data")
	m.expect("check --topic a", exitOK, "describes the defaults", a)
	m.expect(ban+b, exitFailed, "found no broker that is running with "+other.conf)

	// The other configuration's broker is found, whatever its files now say.
	_, stop := m.serve(m.home, b+" --data-dir "+other.state)
	defer stop()
	m.write(other.conf+"/service.conf", noPorts+"dataDir=edited\n")
	m.expect("check --summary"+b, exitOK, m.home+"/edited")
	uses(b, other.state)
	m.write(other.conf+"/service.conf", noPorts)
	m.expect(ban+b, exitOK)
	m.expect("bans --data-dir "+other.state, exitOK, "stolen")

	stopLocal()
	m.expect("status"+a, exitOK, m.state+"/data")
	m.expect(ban+a, exitFailed, "--data-dir "+m.state+"/data", "--data-dir data")
	m.expect("backup copy.tar", exitUsage, b, "--data-dir data")
	m.expect("check --summary", exitOK, "and not the broker that is running with"+a)
	stopFirst()
	uses(a, m.home+"/data")

	// A broker without a store competes with none.
	m.write(m.conf+"/service.conf", noPorts+"persistence=false\nlistener.a.socket=a.sock\n")
	_, stop = m.serve(m.state, a)
	defer stop()
	m.expect(ban+a, exitOK)
}
