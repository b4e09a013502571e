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
