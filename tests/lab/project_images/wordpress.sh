#!/bin/sh
# Like the official image: copies WordPress into an empty web root.
set -e
if [ ! -e index.php ]; then
  cp -r /usr/share/wordpress/. .
  chown -R www-data .
fi
exec php-fpm8.2 -F -y /etc/fpm.conf
