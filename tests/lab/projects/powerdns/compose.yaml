services:
  powerdns:
    image: lab/powerdns:${VERSION}
    restart: always
    init: true
    ports:
      - "53:53/udp"
      - "53:53"
      - "8081:8081"
    volumes:
      - ./pdns.sqlite3:/var/lib/powerdns/pdns.sqlite3
      - ./pdns.conf:/etc/powerdns/pdns.conf
