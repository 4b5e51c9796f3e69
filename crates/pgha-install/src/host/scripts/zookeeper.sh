# Hands standard input to this host's ZooKeeper server and prints what it answers, within so many seconds. The server knows root by its
# own certificate (port 2281 is 08E9, and 0A stands for one that listens).
# To read the authorities of the web would take openssl longer than all the rest.
zookeeper() {
    own=/etc/pgha/zookeeper/server.pem
    grep -qs ':08E9 .* 0A ' /proc/net/tcp /proc/net/tcp6 &&
        timeout "$1" openssl s_client -quiet -no-CAfile -connect 127.0.0.1:2281 -cert $own -key $own 2>/dev/null
}
