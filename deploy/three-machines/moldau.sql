-- A template of /etc/patroni/moldau.sql, which Patroni runs once, on the first primary.

create role moldau login password '${MOLDAU_PASSWORD}';
create database moldau owner moldau;
