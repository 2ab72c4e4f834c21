<?xml version="1.0" encoding="UTF-8"?>
<!-- Apache ZooKeeper, the other side of the comparison. `bench/fetch-java` puts its jars into bench/.work/java. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>grevy.bench</groupId>
  <artifactId>java-server</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <properties>
    <zookeeper.version>3.9.7</zookeeper.version>
  </properties>
  <dependencies>
    <dependency>
      <groupId>org.apache.zookeeper</groupId>
      <artifactId>zookeeper</artifactId>
      <version>${zookeeper.version}</version>
    </dependency>
    <!-- The server's metrics and snapshot classes need these at run time; the published pom marks them provided. -->
    <dependency>
      <groupId>io.dropwizard.metrics</groupId>
      <artifactId>metrics-core</artifactId>
      <version>4.1.12.1</version>
    </dependency>
    <dependency>
      <groupId>org.xerial.snappy</groupId>
      <artifactId>snappy-java</artifactId>
      <version>1.1.10.5</version>
    </dependency>
  </dependencies>
</project>
