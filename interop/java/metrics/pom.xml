<project xmlns="http://maven.apache.org/POM/4.0.0">
  <!-- Writes the metrics of a Java server for Prometheus. The server itself, whose class path is that of ../server,
       gives them their names. -->
  <modelVersion>4.0.0</modelVersion>
  <groupId>grevy.interop</groupId>
  <artifactId>metrics</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>org.apache.zookeeper</groupId>
      <artifactId>zookeeper-prometheus-metrics</artifactId>
      <version>3.9.7</version>
      <exclusions>
        <exclusion>
          <groupId>org.apache.zookeeper</groupId>
          <artifactId>zookeeper</artifactId>
        </exclusion>
      </exclusions>
    </dependency>
  </dependencies>
</project>
